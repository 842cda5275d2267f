#include "server/daemon/thread/mailbox.h"

#include <assert.h>
#include <event2/event.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

struct mailbox {
	struct list staged; /* Belongs to the sender. */
	struct event *flush_event, *wake_event;
	int fd;
	mailbox_receive_fn *receive;
	void *arg;
	pthread_mutex_t mutex;
	struct list posted; /* Under the mutex. */
};

static void append_all(struct list *to, struct list *from)
{
	if (list_empty(from))
		return;
	from->next->prev = to->prev;
	to->prev->next = from->next;
	from->prev->next = to;
	to->prev = from->prev;
	list_init(from);
}

void mailbox_add(struct mailbox *mailbox, struct list *item)
{
	if (list_empty(&mailbox->staged))
		event_active(mailbox->flush_event, EV_TIMEOUT, 0);
	list_init(item);
	list_push_back(&mailbox->staged, item);
}

void mailbox_flush(struct mailbox *mailbox)
{
	if (list_empty(&mailbox->staged))
		return;
	pthread_mutex_lock(&mailbox->mutex);
	const bool first = list_empty(&mailbox->posted);
	append_all(&mailbox->posted, &mailbox->staged);
	pthread_mutex_unlock(&mailbox->mutex);
	if (first) {
		const int failed = eventfd_write(mailbox->fd, 1);
		assert(!failed); /* The counter is far from full. */
	}
}

static void on_flush(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	mailbox_flush(arg);
}

static void receive_posted(struct mailbox *mailbox)
{
	struct list batch;

	list_init(&batch);
	pthread_mutex_lock(&mailbox->mutex);
	append_all(&batch, &mailbox->posted);
	pthread_mutex_unlock(&mailbox->mutex);
	mailbox->receive(mailbox->arg, &batch);
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	eventfd_t count;

	(void)what;
	if (eventfd_read(fd, &count) == 0)
		receive_posted(arg);
}

void mailbox_deliver(struct mailbox *mailbox)
{
	mailbox_flush(mailbox);
	receive_posted(mailbox);
}

struct mailbox *mailbox_new(
	struct event_base *sender, struct event_base *receiver, mailbox_receive_fn *receive, void *arg)
{
	struct mailbox *mailbox = malloc(sizeof(*mailbox));
	struct list rest;

	if (mailbox == NULL)
		return NULL;
	*mailbox = (struct mailbox){ .fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), .receive = receive, .arg = arg };
	list_init(&mailbox->staged);
	list_init(&mailbox->posted);
	pthread_mutex_init(&mailbox->mutex, NULL);
	mailbox->flush_event = event_new(sender, -1, 0, on_flush, mailbox);
	if (mailbox->fd >= 0)
		mailbox->wake_event = event_new(receiver, mailbox->fd, EV_READ | EV_PERSIST, on_wake, mailbox);
	if (mailbox->flush_event != NULL && mailbox->wake_event != NULL && event_add(mailbox->wake_event, NULL) == 0)
		return mailbox;
	list_init(&rest);
	mailbox_free(mailbox, &rest);
	return NULL;
}

void mailbox_free(struct mailbox *mailbox, struct list *rest)
{
	if (mailbox == NULL)
		return;
	append_all(rest, &mailbox->posted);
	append_all(rest, &mailbox->staged);
	if (mailbox->flush_event != NULL)
		event_free(mailbox->flush_event);
	if (mailbox->wake_event != NULL)
		event_free(mailbox->wake_event);
	if (mailbox->fd >= 0)
		close(mailbox->fd);
	pthread_mutex_destroy(&mailbox->mutex);
	free(mailbox);
}
