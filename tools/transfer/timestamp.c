/* See tools/transfer/timestamp.h. */
#include "tools/transfer/timestamp.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

static bool take_number(const char **at, unsigned digits_min, unsigned digits_max, int *number)
{
	unsigned digits = 0;

	for (*number = 0; digits < digits_max && isdigit((unsigned char)**at); digits++, (*at)++)
		*number = *number * 10 + (**at - '0');
	return digits >= digits_min;
}

static bool take_one_of(const char **at, const char *characters)
{
	if (**at == '\0' || strchr(characters, **at) == NULL)
		return false;
	(*at)++;
	return true;
}

static bool parse_zone(const char *at, int *offset_s)
{
	int hours, minutes = 0;

	*offset_s = 0;
	(void)take_one_of(&at, " ");
	if (strcasecmp(at, "Z") == 0 || strcasecmp(at, "UTC") == 0)
		return true;
	const int sign = *at == '-' ? -1 : 1;
	if (!take_one_of(&at, "+-") || !take_number(&at, 2, 2, &hours))
		return false;
	if ((take_one_of(&at, ":") || *at != '\0') && !take_number(&at, 2, 2, &minutes))
		return false;
	*offset_s = sign * (hours * 3600 + minutes * 60);
	return *at == '\0' && hours < 24 && minutes < 60;
}

bool timestamp_parse(const char *text, int64_t *ms)
{
	struct tm given = { 0 };
	int fraction_ms = 0, offset_s;

	if (!take_number(&text, 4, 6, &given.tm_year) || !take_one_of(&text, "-") ||
		!take_number(&text, 2, 2, &given.tm_mon) || !take_one_of(&text, "-") ||
		!take_number(&text, 2, 2, &given.tm_mday) || !take_one_of(&text, "Tt ") ||
		!take_number(&text, 2, 2, &given.tm_hour) || !take_one_of(&text, ":") ||
		!take_number(&text, 2, 2, &given.tm_min))
		return false;
	if (take_one_of(&text, ":")) {
		if (!take_number(&text, 2, 2, &given.tm_sec))
			return false;
		if (take_one_of(&text, "."))
			for (int weight = 100; isdigit((unsigned char)*text); weight /= 10)
				fraction_ms += weight * (*text++ - '0');
	}
	given.tm_year -= 1900;
	given.tm_mon -= 1;
	/* timegm() turns 30 February into a day in March. */
	struct tm normal = given;
	const int64_t seconds = timegm(&normal);
	if (!parse_zone(text, &offset_s) || normal.tm_mon != given.tm_mon || normal.tm_mday != given.tm_mday ||
		normal.tm_hour != given.tm_hour || normal.tm_min != given.tm_min)
		return false;
	*ms = (seconds - offset_s) * 1000 + fraction_ms;
	return true;
}

const char *timestamp_format(int64_t ms, char out[TIMESTAMP_TEXT_MAX])
{
	const time_t seconds = (time_t)(ms / 1000);
	struct tm parts;
	const size_t size = strftime(out, TIMESTAMP_TEXT_MAX, "%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &parts));

	snprintf(out + size, TIMESTAMP_TEXT_MAX - size, ".%03dZ", (int)(ms % 1000));
	return out;
}
