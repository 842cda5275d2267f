/* Names the country of a place for a report's reader. Operators choose the names of places, so a report always shows
 * the place beside its country. Pure. */
#ifndef DOMICILE_TOOLS_REPORT_COUNTRY_H
#define DOMICILE_TOOLS_REPORT_COUNTRY_H

/* Reads a country code from the first two components: "eu/de/fra" is in Germany, "us/ca" in the United States, and
 * "eu/fra" in the European Union. NULL if neither is clearly a country. */
const char *country_of(const char *place);

#endif
