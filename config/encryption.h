/* Readers for the keys of the `encryption` settings. Internal to config/. */
#ifndef DOMICILE_CONFIG_ENCRYPTION_H
#define DOMICILE_CONFIG_ENCRYPTION_H

#include "config/setting.h"

setting_read encryption_read_key, encryption_read_policies, encryption_read_previous_keys;
setting_read encryption_read_token_file, encryption_read_namespace;

#endif
