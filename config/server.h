/* config/server.h: what domiciled is told: domiciled.yaml, the environment and flags as one plain struct.
 *
 * Every key has one name, dotted where it is nested (`log.level`); the flag is `--log.level`, the variable
 * DOMICILED_LOG_LEVEL. A flag wins over the environment, that over the file, that over the default. Lists and maps are
 * written in YAML there too: --join '[a:7470, b:7470]'. config/setting.h has the table of keys. */
#ifndef DOMICILE_CONFIG_SERVER_H
#define DOMICILE_CONFIG_SERVER_H

#include "base/log.h"
#include "config/errors.h"
#include "config/key_name.h"
#include "policy/autopilot/settings.h"
#include "policy/map/map.h"
#include "policy/backup/s3_source.h"
#include "policy/service_settings.h"

enum { CONFIG_PATH_MAX = 1024, CONFIG_JOIN_MAX = 16, CONFIG_DATABASES_MAX = 64, CONFIG_PREFIX_MAX = 64 };
enum { CONFIG_HOST_NODES_MAX = 64 };
#define CONFIG_DEFAULT_PORT ":7470"

struct config_database { /* of the Redis port: a number for the keys with a prefix */
	uint32_t number;
	char prefix[CONFIG_PREFIX_MAX];
};

enum { CONFIG_KEYS_MAX = 64 }; /* Policies with their own key, and previous keys. */

struct config_policy_key {
	char policy[POLICY_NAME_MAX];
	char key[KEY_NAME_MAX];
};

struct vault_config { /* For the Vault keys whose names do not say otherwise. Each is "" if it is not set. */
	char token_file[CONFIG_PATH_MAX], ca_file[CONFIG_PATH_MAX], namespace[KEY_NAME_MAX];
};

struct encryption_config {
	char key[KEY_NAME_MAX]; /* "" if the node does not encrypt. It then has no other keys. */
	uint32_t policy_count, previous_count;
	struct config_policy_key policies[CONFIG_KEYS_MAX];
	char previous[CONFIG_KEYS_MAX][KEY_NAME_MAX];
	uint64_t check_us, grace_us, rewrite_within_us;
	struct vault_config vault;
};
/* The node's key, then those of the policies, then the previous ones. NULL after the last. */
const char *config_encryption_key(const struct encryption_config *config, uint32_t index);

struct server_config {
	char cluster[CLUSTER_NAME_MAX];
	struct place place;	       /* five components at most in what is usual; zone and node are the last two */
	char listen[ADDRESS_TEXT_MAX]; /* host:port; port 0: any free one */
	struct address_list advertise; /* the first is the default, with from "" */
	char http_listen[ADDRESS_TEXT_MAX];  /* "": off */
	char http_token[CONFIG_PATH_MAX];    /* a file; "": none */
	char http_tls[CONFIG_PATH_MAX];	     /* as redis_tls */
	char redis_listen[ADDRESS_TEXT_MAX]; /* "": off */
	uint32_t redis_database_count;
	struct config_database redis_databases[CONFIG_DATABASES_MAX];
	bool redis_mset_split, redis_scans_partial, redis_scans_whole, redis_says_cluster, redis_auth_required;
	bool redis_scripts, redis_script_log;
	uint64_t redis_script_timeout_us;
	char redis_tls[CONFIG_PATH_MAX];   /* a file with certificate and key; "node": the node's own; "": no TLS */
	char redis_users[CONFIG_PATH_MAX]; /* a file: config/users_file.h; "": none */
	enum log_format log_format;
	enum log_level log_level;
	char data[CONFIG_PATH_MAX];
	char certs[CONFIG_PATH_MAX];
	char crl[CONFIG_PATH_MAX]; /* "": none */
	bool accept_data_loss;	   /* A flag only, never a key: it must not outlive one start. */
	uint32_t join_count;
	char join[CONFIG_JOIN_MAX][ADDRESS_TEXT_MAX];
	char host[HOST_TEXT_MAX]; /* "": auto. */
	uint32_t host_nodes;	  /* 0: auto. */
	/* These four and autopilot.split_size are 0 for `auto`, until config_fit_machine() sets them. */
	uint32_t reactors, engine_threads;
	uint64_t cache_size, memory_size; /* bytes */
	uint64_t host_memory;		  /* The machine's bytes. No setting; config_fit_machine() sets it. */
	uint64_t journal_segment_size;
	uint64_t lease_us, heartbeat_us;
	struct service_settings services;
	struct controller_settings autopilot;
	struct s3_source s3;
	struct encryption_config encryption;
	char trace_collector[CONFIG_PATH_MAX]; /* "": off */
	char trace_ca[CONFIG_PATH_MAX];	       /* A PEM file; "": the system's CAs. */
	char trace_headers[CONFIG_PATH_MAX];   /* A file of HTTP headers; "": none. */
};

/* A loopback address: nobody else reaches it. */
bool config_listens_here_only(const char *listen);

/* path: NULL for no file. arguments: flags of keys only, `--key value` or `--key=value`, ended with a NULL; the caller
 * has taken its own flags out. environment: like environ, NULL for none; names that are no key of ours are other
 * people's. False: errors say why. */
bool config_server_load(const char *path, char *const arguments[], char *const environment[],
	struct server_config *config, struct config_errors *errors) MUST;

#endif
