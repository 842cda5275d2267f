/* See dependency_graph.h. */
#include "tests/lib/dependency_graph.h"

#include <stdlib.h>

void *checked_calloc(size_t count, size_t size)
{
	void *items = calloc(count + 1, size);

	if (items == NULL)
		abort();
	return items;
}

void *checked_grow(void *items, size_t count, size_t *capacity, size_t size)
{
	if (count < *capacity)
		return items;
	*capacity = 2 * count + 64;
	void *grown = realloc(items, *capacity * size);
	if (grown == NULL)
		abort();
	return grown;
}

void graph_init(struct dependency_graph *graph, size_t node_count)
{
	*graph = (struct dependency_graph){ .node_count = node_count,
		.first = checked_calloc(node_count, sizeof(size_t)),
		.path = checked_calloc(node_count, sizeof(struct dependency)) };
}

void graph_free(struct dependency_graph *graph)
{
	free(graph->first);
	free(graph->edges);
	free(graph->path);
}

void graph_add(struct dependency_graph *graph, size_t from, size_t to, unsigned kind)
{
	if (from == to)
		return;
	graph->edges = checked_grow(graph->edges, graph->edge_count, &graph->edge_capacity, sizeof(*graph->edges));
	graph->edges[graph->edge_count++] = (struct dependency){ from, to, kind, graph->first[from] };
	graph->first[from] = graph->edge_count;
}

/* Breadth-first search for a non-empty path. `via` gets, for each node reached, the position + 1 of its edge. */
static bool search(const struct dependency_graph *graph, size_t from, size_t to, unsigned kinds, size_t *via)
{
	size_t *queue = checked_calloc(graph->node_count + 1, sizeof(*queue)), queued = 1;

	queue[0] = from;
	for (size_t next = 0; next < queued && via[to] == 0; next++) {
		for (size_t at = graph->first[queue[next]]; at != 0; at = graph->edges[at - 1].next) {
			const struct dependency *edge = &graph->edges[at - 1];

			if ((edge->kind & kinds) != 0 && via[edge->to] == 0) {
				via[edge->to] = at;
				queue[queued++] = edge->to;
			}
		}
	}
	free(queue);
	return via[to] != 0;
}

/* Stores the shortest path in graph->path, after its first `kept` edges. Changes nothing if there is none. */
static bool find_path(struct dependency_graph *graph, size_t from, size_t to, unsigned kinds, size_t kept)
{
	size_t *via = checked_calloc(graph->node_count, sizeof(*via));
	const bool found = search(graph, from, to, kinds, via);

	if (found) {
		size_t length = kept + 1;

		for (size_t at = to; (at = graph->edges[via[at] - 1].from) != from;)
			length++;
		graph->path_length = length;
		for (size_t at = to; length > kept; at = graph->path[length].from)
			graph->path[--length] = graph->edges[via[at] - 1];
	}
	free(via);
	return found;
}

bool graph_close_cycle(struct dependency_graph *graph, struct dependency edge, unsigned kinds)
{
	if (!find_path(graph, edge.to, edge.from, kinds, 1))
		return false;
	graph->path[0] = edge;
	return true;
}

enum visit { UNSEEN, ON_STACK, FINISHED };
struct frame {
	size_t node, edge;
};

/* Depth-first search. Returns a node on a cycle, or node_count. */
static size_t node_on_cycle(
	const struct dependency_graph *graph, size_t root, unsigned kinds, enum visit *visits, struct frame *stack)
{
	size_t depth = 1;

	stack[0] = (struct frame){ root, graph->first[root] };
	visits[root] = ON_STACK;
	while (depth > 0) {
		struct frame *top = &stack[depth - 1];

		if (top->edge == 0) {
			visits[top->node] = FINISHED;
			depth--;
			continue;
		}
		const struct dependency *edge = &graph->edges[top->edge - 1];
		top->edge = edge->next;
		if ((edge->kind & kinds) == 0 || visits[edge->to] == FINISHED)
			continue;
		if (visits[edge->to] == ON_STACK)
			return edge->to;
		visits[edge->to] = ON_STACK;
		stack[depth++] = (struct frame){ edge->to, graph->first[edge->to] };
	}
	return graph->node_count;
}

bool graph_find_cycle(struct dependency_graph *graph, unsigned kinds)
{
	enum visit *visits = checked_calloc(graph->node_count, sizeof(*visits));
	struct frame *stack = checked_calloc(graph->node_count, sizeof(*stack));
	size_t node = graph->node_count;

	for (size_t root = 0; root < graph->node_count && node == graph->node_count; root++)
		if (visits[root] == UNSEEN)
			node = node_on_cycle(graph, root, kinds, visits, stack);
	free(stack);
	free(visits);
	return node < graph->node_count && find_path(graph, node, node, kinds, 0);
}
