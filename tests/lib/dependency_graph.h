/* A directed graph of transactions with typed edges, and the search for a short cycle in it. Aborts without memory. */
#ifndef DOMICILE_TESTS_DEPENDENCY_GRAPH_H
#define DOMICILE_TESTS_DEPENDENCY_GRAPH_H

#include <stdbool.h>
#include <stddef.h>

enum dependency_kind { DEPENDS_WW = 1, DEPENDS_WR = 2, DEPENDS_RW = 4, DEPENDS_REAL_TIME = 8 };

struct dependency {
	size_t from, to;
	unsigned kind;
	size_t next; /* Position + 1 of the next edge with the same `from`; 0 ends the chain. */
};

struct dependency_graph {
	size_t node_count, edge_count, edge_capacity;
	size_t *first; /* By node: like `next`. */
	struct dependency *edges;
	struct dependency *path; /* The result of the last successful search. */
	size_t path_length;
};

void graph_init(struct dependency_graph *graph, size_t node_count);
void graph_free(struct dependency_graph *graph);
void graph_add(struct dependency_graph *graph, size_t from, size_t to, unsigned kind); /* Ignores self-edges. */
/* Finds a cycle whose edges are all in the mask `kinds`. It is the shortest through one of its nodes. */
bool graph_find_cycle(struct dependency_graph *graph, unsigned kinds);
/* Finds the shortest cycle that starts with `edge` and continues with edges in the mask `kinds`. */
bool graph_close_cycle(struct dependency_graph *graph, struct dependency edge, unsigned kinds);

/* Zeroed memory for `count` items, which may be 0. */
void *checked_calloc(size_t count, size_t size);
/* Returns `items` with room for one more than `count`. */
void *checked_grow(void *items, size_t count, size_t *capacity, size_t size);

#endif
