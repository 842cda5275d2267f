/* The commit that a program was built from. mk/version.mk generates the definition for the shipped programs. */
#ifndef DOMICILE_BASE_BUILD_COMMIT_H
#define DOMICILE_BASE_BUILD_COMMIT_H

/* 12 hex digits, followed by "-modified" if the sources differed; "unknown" if the build could not tell. */
extern const char build_commit[];

#endif
