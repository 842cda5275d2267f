/* See server/redis/error_counts.h. */
#include "server/redis/error_counts.h"

#include <ctype.h>

const char *const redis_error_codes[REDIS_ERROR_CODES] = { "ERR", "BUSY", "CLUSTERDOWN", "CROSSSLOT", "EXECABORT",
	"NOAUTH", "NOPERM", "NOPROTO", "NOSCRIPT", "OOM", "RESIDENCY", "UNCERTAIN", "WRONGPASS", "other" };

const char *const redis_command_families[REDIS_COMMAND_FAMILIES] = { "hash", "list", "set", "sorted_set", "stream",
	"pubsub", "geo", "hyperloglog", "bitmap", "other" };

/* In the order of redis_command_families. Each name has a space on both sides. */
static const char *const family_members[REDIS_COMMAND_FAMILIES - 1] = {
	" hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen "
	"hvals ",
	" blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset "
	"ltrim rpop rpoplpush rpush rpushx ",
	" sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop "
	"srandmember srem sscan sunion sunionstore ",
	" bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount "
	"zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem "
	"zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan "
	"zscore zunion zunionstore ",
	" xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim ",
	" psubscribe publish pubsub punsubscribe spublish ssubscribe subscribe sunsubscribe unsubscribe ",
	" geoadd geodist geohash geopos georadius georadiusbymember geosearch geosearchstore ",
	" pfadd pfcount pfmerge ",
	" bitcount bitfield bitfield_ro bitop bitpos ",
};

static bool has_code(struct bytes error, const char *code)
{
	const size_t size = strlen(code);

	return error.size > size && memcmp(error.data, code, size) == 0 && isspace(((const uint8_t *)error.data)[size]);
}

void error_counts_add_reply(struct redis_error_counts *counts, struct bytes reply)
{
	const uint8_t *text = reply.data;
	size_t code = 0;

	if (reply.size == 0 || text[0] != '-')
		return;
	while (code + 1 < REDIS_ERROR_CODES && !has_code(bytes_of(text + 1, reply.size - 1), redis_error_codes[code]))
		code++;
	counts->errors[code]++;
}

void error_counts_add_unknown(struct redis_error_counts *counts, struct bytes name)
{
	char word[32] = " ";
	size_t family = 0;

	if (name.size + sizeof("  ") > sizeof(word))
		name.size = 0;
	for (size_t i = 0; i < name.size; i++) {
		const uint8_t byte = ((const uint8_t *)name.data)[i];

		word[i + 1] = (char)(isgraph(byte) ? tolower(byte) : '?');
	}
	word[name.size + 1] = ' ';
	while (family + 1 < REDIS_COMMAND_FAMILIES && strstr(family_members[family], word) == NULL)
		family++;
	counts->unknown[family]++;
}
