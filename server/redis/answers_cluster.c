/* server/redis/answers_cluster.c: CLUSTER, for clients that are made for Redis Cluster. Its slots cannot follow our
 * shards, and any node answers for every key: so each node says that it is the whole cluster, with all slots. A client
 * then stays with the node that it dialled, and is never sent elsewhere. */
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/sha256.h"
#include "base/text.h"
#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

enum { SLOT_COUNT = 16384, ID_SIZE = 20, CRC16_XMODEM = 0x1021 };

struct myself {
	char id[2 * ID_SIZE + 1], host[64];
	uint16_t port;
	bool tls;
};

/* The host is the one at which this client has reached us: that of the listener may be "any". */
static bool find_myself(const struct caller *caller, struct myself *myself)
{
	struct sockaddr_storage address;
	socklen_t size = sizeof(address);
	uint8_t digest[SHA256_SIZE];
	sha256_of(bytes_text(caller->redis->place), digest);
	hex_encode(myself->id, sizeof(myself->id), bytes_of(digest, ID_SIZE));
	myself->port = caller->redis->port;
	myself->tls = caller->redis->tls != NULL;
	return getsockname(caller->socket.fd, (struct sockaddr *)&address, &size) == 0 &&
	       getnameinfo((struct sockaddr *)&address, size, myself->host, sizeof(myself->host), NULL, 0,
		       NI_NUMERICHOST) == 0;
}

static void write_info(const struct myself *myself, struct writer *reply)
{
	(void)myself;
	write_verbatim(reply, bytes_text("cluster_state:ok\r\n"
					 "cluster_slots_assigned:16384\r\n"
					 "cluster_slots_ok:16384\r\n"
					 "cluster_slots_pfail:0\r\n"
					 "cluster_slots_fail:0\r\n"
					 "cluster_known_nodes:1\r\n"
					 "cluster_size:1\r\n"
					 "cluster_current_epoch:1\r\n"
					 "cluster_my_epoch:1\r\n"));
}

static void write_id(const struct myself *myself, struct writer *reply)
{
	write_text(reply, myself->id);
}

static void write_nodes(const struct myself *myself, struct writer *reply)
{
	char line[192];
	snprintf(line, sizeof(line), "%s %s:%d@0 myself,master - 0 0 1 connected 0-%d\n", myself->id, myself->host,
		myself->port, SLOT_COUNT - 1);
	write_verbatim(reply, bytes_text(line));
}

static void write_slots(const struct myself *myself, struct writer *reply)
{
	write_array(reply, 1);
	write_array(reply, 3);
	write_number(reply, 0);
	write_number(reply, SLOT_COUNT - 1);
	write_array(reply, 4);
	write_text(reply, myself->host);
	write_number(reply, myself->port);
	write_text(reply, myself->id);
	write_map(reply, 0); /* other names of the host */
}

static void write_shards(const struct myself *myself, struct writer *reply)
{
	write_array(reply, 1);
	write_map(reply, 2);
	write_text(reply, "slots");
	write_array(reply, 2);
	write_number(reply, 0);
	write_number(reply, SLOT_COUNT - 1);
	write_text(reply, "nodes");
	write_array(reply, 1);
	write_map(reply, 7);
	write_text(reply, "id");
	write_text(reply, myself->id);
	write_text(reply, myself->tls ? "tls-port" : "port");
	write_number(reply, myself->port);
	write_text(reply, "ip");
	write_text(reply, myself->host);
	write_text(reply, "endpoint");
	write_text(reply, myself->host);
	write_text(reply, "role");
	write_text(reply, "master");
	write_text(reply, "replication-offset");
	write_number(reply, 0);
	write_text(reply, "health");
	write_text(reply, "online");
}

/* As clients compute it. It says nothing of where the key is. */
static void write_slot(struct bytes key, struct writer *reply)
{
	struct bytes tag = hash_tag(key);
	unsigned crc = 0;
	if (key.size > KEY_LIMIT) {
		write_error(reply, "ERR the key exceeds 4 KiB");
		return;
	}
	for (size_t i = 0; i < tag.size; i++) {
		crc ^= (unsigned)((const uint8_t *)tag.data)[i] << 8;
		for (unsigned bit = 0; bit < 8; bit++)
			crc = crc & 0x8000 ? crc << 1 ^ CRC16_XMODEM : crc << 1;
	}
	write_number(reply, crc % SLOT_COUNT);
}

/* StackExchange.Redis asks every server, and takes any answer for a cluster: it would then refuse SELECT, and MGET of
 * keys without a common tag. */
static bool only_probes(const struct caller *caller)
{
	return !caller->redis->says_cluster && bytes_starts_with(bytes_text(caller->library), bytes_text("SE.Redis"));
}

void answer_cluster(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	static const struct verb {
		const char *name;
		void (*write)(const struct myself *myself, struct writer *reply); /* NULL: it takes a key */
	} verbs[] = { { "info", write_info }, { "keyslot", NULL }, { "myid", write_id }, { "nodes", write_nodes },
		{ "shards", write_shards }, { "slots", write_slots }, { NULL, NULL } };
	const struct verb *verb = verbs;
	struct myself myself;
	while (verb->name && !word_is(arguments[1], verb->name))
		verb++;
	if (only_probes(caller))
		write_error(reply, "ERR This instance has cluster support disabled");
	else if (!verb->name)
		write_unknown_subcommand(reply, "CLUSTER", arguments[1]);
	else if (count != (verb->write ? 2 : 3))
		write_error_about(
			reply, "ERR wrong number of arguments for 'cluster|", bytes_text(verb->name), "' command");
	else if (!verb->write)
		write_slot(arguments[2], reply);
	else if (find_myself(caller, &myself))
		verb->write(&myself, reply);
	else
		write_error(reply, "ERR the address of this connection is not known");
}
