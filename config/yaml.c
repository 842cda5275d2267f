/* config/yaml.c: see config/yaml.h.
 *
 * Events, not libfyaml's document: they come one by one, so that a tag, too deep a nesting or
 * one value too many stops the parser at once, and nothing of its tree building, resolving or recursive freeing runs.
 * Before it sees a byte, the text is bounded and known to be UTF-8 without control characters.
 *
 * Nodes and texts lie in two blocks sized from the document, so a tree of pointers needs no allocation of its own. */
#include "config/yaml.h"

#include <assert.h>
#include <errno.h>
#include <libfyaml.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

const char *yaml_quote(char out[YAML_QUOTE_MAX], struct bytes text)
{
	char escaped[YAML_QUOTE_MAX - 5]; /* two quotes, "..", NUL */
	size_t size = text_escape(escaped, sizeof(escaped), text);
	bool cut = size < text.size || size + 4 >= sizeof(escaped);
	struct text quoted;
	text_init(&quoted, out, YAML_QUOTE_MAX);
	text_add(&quoted, "'");
	text_add(&quoted, escaped);
	text_add(&quoted, cut ? "..'" : "'");
	return out;
}

void yaml_fault(struct config_errors *errors, const char *source, const struct yaml_node *node, const char *cure, ...)
{
	struct config_error *error = config_error_add(errors, source, node ? node->line : 0, node ? node->column : 0);
	struct text reason, advice;
	text_init(&reason, error->reason, sizeof(error->reason));
	text_init(&advice, error->cure, sizeof(error->cure));
	if (cure)
		text_add(&advice, cure);
	va_list arguments;
	va_start(arguments, cure);
	for (const char *part = va_arg(arguments, const char *); part; part = va_arg(arguments, const char *))
		text_add(&reason, part);
	va_end(arguments);
}

/* An alias shares the children of its anchor, but is charged as if it copied them. That bounds the work of any reader
 * that walks the tree. A value costs NODE_COST plus its text; a key comparison in a merge costs the key's size. */
enum { ANCHORS_MAX = 256, NODE_COST = 16, COST_MAX = 8 << 20 };

struct limits {
	size_t size, nodes, cost;
	const char *too_large, *fix;
};

struct anchor {
	const char *name;
	const struct yaml_node *node;
	size_t cost; /* Of the fully expanded value; 0 until the value is complete. */
};

struct builder {
	struct yaml *yaml;
	struct config_errors *errors;
	size_t node_count, node_max, text_size, text_max;
	/* open lists and maps, outermost first; where the next child goes, and the key that waits for its value */
	unsigned depth;
	struct yaml_node *open[YAML_DEPTH_MAX];
	struct yaml_node *last[YAML_DEPTH_MAX];
	const struct yaml_node *key[YAML_DEPTH_MAX];
	struct yaml_node here;	   /* only the position: of the event at hand */
	struct yaml_node document; /* Position at which the current document starts. */
	struct anchor anchors[ANCHORS_MAX];
	unsigned anchor_count;
	const struct limits *limits;
	size_t cost;			      /* Of the document so far. */
	size_t cost_at_start[YAML_DEPTH_MAX]; /* The cost when each open list or map began. */
};

static bool refuse(struct builder *builder, const char *reason, const char *cure)
{
	yaml_fault(builder->errors, builder->yaml->source, &builder->here, cure, reason, NULL);
	return false;
}

static bool charge(struct builder *builder, size_t cost)
{
	builder->cost += cost;
	return builder->cost <= builder->limits->cost ||
	       refuse(builder, "aliases and merge keys expand to too many values", "use fewer aliases");
}

static struct yaml_node *add_node(struct builder *builder, enum yaml_kind kind)
{
	if (builder->node_count == builder->node_max) {
		refuse(builder, "the file has too many values", builder->limits->fix);
		return NULL;
	}
	struct yaml_node *node = &builder->yaml->nodes[builder->node_count++];
	node->kind = (uint8_t)kind;
	node->line = builder->here.line;
	node->column = builder->here.column;
	node->text = "";
	return node;
}

/* Hangs a node where the document has it: as a key that waits, or as the next item, entry, or the root. */
static bool place_node(struct builder *builder, struct yaml_node *node)
{
	if (builder->depth == 0) {
		if (node->empty) /* An empty document, as after a trailing "---". */
			return true;
		if (builder->yaml->root) {
			builder->here = builder->document;
			return refuse(builder, "the file has a second YAML document",
				"merge the documents and remove the '---' line");
		}
		builder->yaml->root = node;
		return true;
	}
	unsigned at = builder->depth - 1;
	struct yaml_node *parent = builder->open[at];
	if (parent->kind == YAML_MAP && !builder->key[at]) {
		if (node->kind != YAML_SCALAR)
			return refuse(builder, "a list or map is used as a key", "quote a key that starts with [ or {");
		builder->key[at] = node;
		return true;
	}
	node->key = builder->key[at];
	builder->key[at] = NULL;
	if (node->empty && node->key) {
		node->line = node->key->line;
		node->column = node->key->column;
	}
	if (builder->last[at])
		builder->last[at]->next = node;
	else
		parent->first = node;
	builder->last[at] = node;
	parent->count++;
	return true;
}

static struct bytes token_text(struct fy_token *token)
{
	size_t size = 0;
	const char *text = token ? fy_token_get_text(token, &size) : NULL;
	return text ? bytes_of(text, size) : bytes_text("");
}

/* Returns a NUL-terminated copy owned by the tree, or NULL after reporting an error. */
static const char *store_text(struct builder *builder, struct bytes text)
{
	if (text.size + 1 > builder->text_max - builder->text_size) {
		refuse(builder, "the file's strings are too long", builder->limits->fix);
		return NULL;
	}
	char *copy = builder->yaml->texts + builder->text_size;
	memcpy(copy, text.data, text.size);
	copy[text.size] = 0;
	builder->text_size += text.size + 1;
	return copy;
}

static bool add_anchor(struct builder *builder, struct fy_token *token, const struct yaml_node *node, size_t cost)
{
	if (!token)
		return true;
	if (builder->anchor_count == ANCHORS_MAX)
		return refuse(builder, "the file has more than 256 anchors", "use fewer");
	const char *name = store_text(builder, token_text(token));
	if (name)
		builder->anchors[builder->anchor_count++] = (struct anchor){ name, node, cost };
	return name != NULL;
}

/* Adds a shallow copy of a complete value to the open list or map. */
static bool place_copy(struct builder *builder, const struct yaml_node *from, const struct yaml_node *position)
{
	struct yaml_node *node = add_node(builder, from->kind);
	if (!node)
		return false;
	*node = *from;
	node->next = NULL;
	node->line = position->line;
	node->column = position->column;
	return place_node(builder, node);
}

/* The errors omit the alias's name: it could be an unquoted password. */
static bool on_alias(struct builder *builder, struct fy_token *token)
{
	for (unsigned i = builder->anchor_count; i-- > 0;) {
		const struct anchor *anchor = &builder->anchors[i];
		if (!bytes_equal(bytes_text(anchor->name), token_text(token)))
			continue;
		if (anchor->cost == 0)
			return refuse(builder, "the alias refers to a value that contains it", "remove the cycle");
		return charge(builder, anchor->cost) && place_copy(builder, anchor->node, &builder->here);
	}
	return refuse(builder, "the alias (*name) has no earlier anchor (&name)",
		"define the anchor first, or write a value that starts with * in quotes");
}

/* Adds the entries of `from` whose keys `map` lacks. A key repeated within `from` is kept for the reader to report. */
static bool merge_map(struct builder *builder, struct yaml_node *map, const struct yaml_node *from)
{
	const uint32_t existing = map->count;
	if (from->kind != YAML_MAP)
		return refuse(builder, "a merge key (<<) takes only maps", "write <<: *name or <<: [*a, *b]");
	for (const struct yaml_node *entry = from->first; entry; entry = entry->next) {
		const struct yaml_node *own = map->first;
		uint32_t at = 0;
		for (; at < existing && strcmp(own->key->text, entry->key->text) != 0; at++)
			own = own->next;
		if (!charge(builder, at * (entry->key->size + 1)))
			return false;
		if (at < existing)
			continue;
		builder->key[builder->depth - 1] = entry->key;
		if (!place_copy(builder, entry, entry))
			return false;
	}
	return true;
}

/* Replaces the open map's "<<" entry. The map's own keys take precedence, then the merged maps in their order. */
static bool expand_merge_key(struct builder *builder, struct yaml_node *map)
{
	const struct yaml_node *merge = NULL, **link = &map->first;
	struct yaml_node *last = NULL;
	while (*link) {
		struct yaml_node *entry = &builder->yaml->nodes[*link - builder->yaml->nodes];
		if (entry->kind == YAML_SCALAR || !entry->key->plain || strcmp(entry->key->text, "<<") != 0) {
			last = entry;
			link = &entry->next;
			continue;
		}
		builder->here = *entry->key;
		if (merge)
			return refuse(builder, "the map has a second merge key (<<)", "write <<: [*a, *b]");
		merge = entry;
		*link = entry->next;
		map->count--;
	}
	builder->last[builder->depth - 1] = last;
	if (merge && merge->kind == YAML_MAP)
		return merge_map(builder, map, merge);
	for (const struct yaml_node *item = merge ? merge->first : NULL; item; item = item->next)
		if (!merge_map(builder, map, item))
			return false;
	return true;
}

static bool on_end(struct builder *builder)
{
	if (builder->depth == 0)
		return refuse(builder, "the YAML is malformed", NULL);
	struct yaml_node *node = builder->open[builder->depth - 1];
	if (node->kind == YAML_MAP && !expand_merge_key(builder, node))
		return false;
	builder->depth--;
	for (unsigned i = 0; i < builder->anchor_count; i++)
		if (builder->anchors[i].node == node)
			builder->anchors[i].cost = builder->cost - builder->cost_at_start[builder->depth];
	return true;
}

static bool on_scalar(struct builder *builder, struct fy_token *token, struct fy_token *anchor)
{
	enum fy_scalar_style style = token ? fy_token_scalar_style(token) : FYSS_PLAIN;
	if ((style == FYSS_SINGLE_QUOTED || style == FYSS_DOUBLE_QUOTED) && builder->here.column > 1)
		builder->here.column--; /* its mark stands behind the quote */
	struct yaml_node *node = add_node(builder, YAML_SCALAR);
	if (!node)
		return false;
	const struct bytes text = token_text(token);
	const size_t cost = NODE_COST + text.size;
	node->plain = style == FYSS_PLAIN;
	node->empty = text.size == 0 && node->plain;
	if (memchr(text.data, 0, text.size))
		return refuse(builder, "a string contains a NUL character", "remove it");
	node->text = store_text(builder, text);
	node->size = text.size;
	return node->text && charge(builder, cost) && add_anchor(builder, anchor, node, cost) &&
	       place_node(builder, node);
}

static bool on_start(struct builder *builder, enum yaml_kind kind, struct fy_token *anchor)
{
	if (builder->depth == YAML_DEPTH_MAX)
		return refuse(builder, "lists and maps are nested too deeply", "use at most 8 levels");
	struct yaml_node *node = add_node(builder, kind);
	if (!node || !place_node(builder, node))
		return false;
	builder->open[builder->depth] = node;
	builder->last[builder->depth] = NULL;
	builder->key[builder->depth] = NULL;
	builder->cost_at_start[builder->depth] = builder->cost;
	builder->depth++;
	return charge(builder, NODE_COST) && add_anchor(builder, anchor, node, 0);
}

static void move_to(struct builder *builder, const struct fy_mark *mark)
{
	if (!mark)
		return;
	builder->here.line = (uint32_t)mark->line + 1;
	builder->here.column = (uint32_t)mark->column + 1;
}

static bool check_untagged(struct builder *builder, struct fy_token *tag)
{
	if (!tag)
		return true;
	move_to(builder, fy_token_start_mark(tag));
	return refuse(builder, "tags (!name) are not supported", "remove the tag, or quote a value that starts with !");
}

/* False: stop; an error has been added. */
static bool on_event(struct builder *builder, struct fy_event *event)
{
	move_to(builder, fy_event_start_mark(event));
	switch (event->type) {
	case FYET_DOCUMENT_START:
		builder->document = builder->here;
		return true;
	case FYET_ALIAS:
		builder->here.column -= builder->here.column > 1 ? 1 : 0; /* its mark stands behind the star */
		return on_alias(builder, event->alias.anchor);
	case FYET_SCALAR:
		return check_untagged(builder, event->scalar.tag) &&
		       on_scalar(builder, event->scalar.value, event->scalar.anchor);
	case FYET_SEQUENCE_START:
		return check_untagged(builder, event->sequence_start.tag) &&
		       on_start(builder, YAML_LIST, event->sequence_start.anchor);
	case FYET_MAPPING_START:
		return check_untagged(builder, event->mapping_start.tag) &&
		       on_start(builder, YAML_MAP, event->mapping_start.anchor);
	case FYET_SEQUENCE_END:
	case FYET_MAPPING_END:
		return on_end(builder);
	default:
		return true;
	}
}

/* Text pasted from a web page breaks the syntax in ways that the parser's message does not explain. */
static const char *syntax_advice(const char *message, struct bytes text)
{
	const char *data = text.data;
	if (strstr(message, "alias"))
		return "write \"*\" in quotes, like any value that starts with *";
	if (strstr(message, "'`'"))
		return "remove Markdown code fences (```) and backticks";
	for (size_t i = 0; i + 1 < text.size; i++)
		if (memcmp(data + i, "\u00a0", 2) == 0)
			return "the file contains non-breaking spaces (U+00A0): replace them with ordinary spaces";
	return "check indentation, quotes and brackets near here";
}

/* libfyaml's own words, from its first collected error. */
static void add_syntax_error(struct builder *builder, struct fy_diag *diag, struct bytes text)
{
	void *previous = NULL;
	const struct fy_diag_error *error = fy_diag_errors_iterate(diag, &previous);
	if (!error || !error->msg) {
		refuse(builder, "the YAML is malformed", "check indentation, quotes and brackets near here");
		return;
	}
	char said[160];
	text_escape(said, sizeof(said), bytes_text(error->msg));
	if (error->line > 0)
		builder->here = (struct yaml_node){ .line = (uint32_t)error->line,
			.column = error->column > 0 ? (uint32_t)error->column : 1 };
	yaml_fault(builder->errors, builder->yaml->source, &builder->here, syntax_advice(said, text),
		"the YAML is malformed: ", said, NULL);
}

static bool run_parser(struct builder *builder, struct bytes text)
{
	const struct fy_diag_cfg diag_config = { .level = FYET_ERROR, .module_mask = ~0u };
	struct fy_diag *diag = fy_diag_create(&diag_config);
	if (!diag)
		return refuse(builder, "out of memory", NULL);
	fy_diag_set_collect_errors(diag, true);
	const struct fy_parse_cfg config = { .flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG | FYPCF_JSON_NONE,
		.diag = diag };
	struct fy_parser *parser = fy_parser_create(&config);
	bool ok = parser && fy_parser_set_string(parser, text.data, text.size) == 0;
	if (!ok)
		refuse(builder, "out of memory", NULL);
	struct fy_event *event;
	while (ok && (event = fy_parser_parse(parser)) != NULL) {
		ok = on_event(builder, event);
		fy_parser_event_free(parser, event);
	}
	if (ok && (fy_parser_get_stream_error(parser) || builder->depth > 0)) {
		add_syntax_error(builder, diag, text);
		ok = false;
	}
	if (parser)
		fy_parser_destroy(parser);
	fy_diag_destroy(diag);
	return ok;
}

/* Bytes of the well-formed UTF-8 character at the start, 0: none. */
static size_t utf8_size(const uint8_t *at, size_t left)
{
	if (at[0] < 0x80)
		return 1;
	size_t size = at[0] >= 0xf0 ? 4 : at[0] >= 0xe0 ? 3 : 2;
	if (at[0] < 0xc2 || at[0] > 0xf4 || size > left)
		return 0;
	for (size_t i = 1; i < size; i++) {
		if ((at[i] & 0xc0) != 0x80)
			return 0;
	}
	bool overlong = (at[0] == 0xe0 && at[1] < 0xa0) || (at[0] == 0xf0 && at[1] < 0x90);
	bool outside = (at[0] == 0xed && at[1] > 0x9f) || (at[0] == 0xf4 && at[1] > 0x8f);
	return overlong || outside ? 0 : size;
}

static bool check_characters(struct builder *builder, struct bytes text)
{
	const uint8_t *data = text.data;
	builder->here = (struct yaml_node){ .line = 1, .column = 1 };
	for (size_t at = 0; at < text.size;) {
		size_t size = utf8_size(data + at, text.size - at);
		if (size == 0)
			return refuse(builder, "invalid UTF-8", "save it as UTF-8");
		bool space = data[at] == '\t' || data[at] == '\n' || data[at] == '\r';
		if ((data[at] < 0x20 && !space) || data[at] == 0x7f)
			return refuse(builder, "unexpected control character", "remove it");
		builder->here.column++;
		if (data[at] == '\n')
			builder->here = (struct yaml_node){ .line = builder->here.line + 1, .column = 1 };
		at += size;
	}
	builder->here = (struct yaml_node){ .line = 1, .column = 1 };
	return true;
}

static const struct limits small_limits = { YAML_SIZE_MAX, YAML_NODES_MAX, COST_MAX, "the file is larger than 64 KiB",
	"split it" };
static const struct limits large_limits = { YAML_LARGE_SIZE_MAX, YAML_LARGE_NODES_MAX, COST_MAX,
	"the file is larger than 4 MiB", "split it" };
static const struct limits table_limits = { YAML_TABLE_SIZE_MAX, YAML_TABLE_NODES_MAX,
	YAML_TABLE_SIZE_MAX + YAML_TABLE_NODES_MAX *NODE_COST, "the file is larger than 24 MiB",
	"use fewer grants, on shorter prefixes" };

static bool parse_within(const struct limits *limits, const char *source, struct bytes text, struct yaml *yaml,
	struct config_errors *errors)
{
	*yaml = (struct yaml){ .source = source };
	struct builder builder = {
		.yaml = yaml, .errors = errors, .limits = limits, .here = { .line = 1, .column = 1 }
	};
	if (text.size > limits->size)
		return refuse(&builder, limits->too_large, limits->fix);
	if (!check_characters(&builder, text))
		return false;
	bool may_merge = text.size > 0 && memchr(text.data, '<', text.size);
	builder.node_max = !may_merge && text.size + 2 < limits->nodes ? text.size + 2 : limits->nodes;
	builder.text_max = 2 * text.size + builder.node_max; /* an escape of two bytes makes three at most */
	yaml->nodes = calloc(builder.node_max, sizeof(*yaml->nodes));
	yaml->texts = malloc(builder.text_max);
	bool ok = yaml->nodes && yaml->texts;
	if (!ok)
		refuse(&builder, "out of memory", NULL);
	ok = ok && run_parser(&builder, text);
	if (ok && !yaml->root) {
		builder.here = (struct yaml_node){ .line = 1, .column = 1 };
		ok = refuse(&builder, "the file is empty", NULL);
	}
	if (!ok)
		yaml_free(yaml);
	return ok;
}

static bool load_within(const struct limits *limits, const char *path, struct yaml *yaml, struct config_errors *errors)
{
	*yaml = (struct yaml){ .source = path };
	bool standard_input = strcmp(path, "-") == 0;
	FILE *file = standard_input ? stdin : fopen(path, "rbe");
	char *data = file ? malloc(limits->size + 1) : NULL;
	size_t size = data ? fread(data, 1, limits->size + 1, file) : 0;
	bool ok = data && !ferror(file);
	int error = errno;
	if (file && !standard_input)
		fclose(file);
	if (ok)
		ok = parse_within(limits, path, bytes_of(data, size), yaml, errors);
	else
		yaml_fault(errors, path, NULL, "check the path and its permissions",
			"cannot read the file: ", strerror(error), NULL);
	free(data);
	return ok;
}

bool yaml_parse(const char *source, struct bytes text, struct yaml *yaml, struct config_errors *errors)
{
	return parse_within(&small_limits, source, text, yaml, errors);
}

bool yaml_load(const char *path, struct yaml *yaml, struct config_errors *errors)
{
	return load_within(&small_limits, path, yaml, errors);
}

bool yaml_parse_large(const char *source, struct bytes text, struct yaml *yaml, struct config_errors *errors)
{
	return parse_within(&large_limits, source, text, yaml, errors);
}

bool yaml_load_large(const char *path, struct yaml *yaml, struct config_errors *errors)
{
	return load_within(&large_limits, path, yaml, errors);
}

bool yaml_parse_table(const char *source, struct bytes text, struct yaml *yaml, struct config_errors *errors)
{
	return parse_within(&table_limits, source, text, yaml, errors);
}

bool yaml_load_table(const char *path, struct yaml *yaml, struct config_errors *errors)
{
	return load_within(&table_limits, path, yaml, errors);
}

void yaml_free(struct yaml *yaml)
{
	free(yaml->nodes);
	free(yaml->texts);
	yaml->nodes = NULL;
	yaml->texts = NULL;
	yaml->root = NULL;
}
