#include "server/daemon/bulk_link.h"

#include <stdlib.h>

struct held_message {
	struct held_message *next;
	size_t size;
	uint8_t encoded[];
};

/* A bulk message may overtake others or be overtaken by them. */
bool message_is_bulk(const struct message *message)
{
	return message->bulk || message->kind == MESSAGE_SNAPSHOT_CHUNK;
}

enum status bulk_link_send(struct bulk_link *link, const struct message *message, size_t queue_max)
{
	if (link->up)
		return link_send(link->link, message);
	struct packer packer;
	pack_init(&packer, NULL, 0);
	message_encode(message, &packer);
	if (link->held_bytes + packer.size > queue_max)
		return STATUS_BUSY;
	struct held_message *held = malloc(sizeof(*held) + packer.size);
	if (!held)
		return STATUS_NO_MEMORY;
	held->next = NULL;
	held->size = packer.size;
	pack_init(&packer, held->encoded, held->size);
	message_encode(message, &packer);
	*(link->held ? &link->held_last->next : &link->held) = held;
	link->held_last = held;
	link->held_bytes += held->size;
	return STATUS_OK;
}

enum status bulk_send_shared(struct link link, const struct message *message, size_t queue_max)
{
	return link_output_size(link) < queue_max / 2 ? link_send(link, message) : STATUS_BUSY;
}

void bulk_link_release(struct bulk_link *link, void (*send)(void *arg, const struct message *message), void *arg)
{
	struct held_message *held = link->held;
	struct codec_scratch *scratch = send && held ? malloc(sizeof(*scratch)) : NULL;
	link->held = link->held_last = NULL;
	link->held_bytes = 0;
	for (struct held_message *next; held; held = next) {
		struct message message;
		if (scratch && message_decode(bytes_of(held->encoded, held->size), scratch, &message) == STATUS_OK)
			send(arg, &message);
		next = held->next;
		free(held);
	}
	free(scratch);
}
