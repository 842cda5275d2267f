/* See tools/transfer/redis_link.h. */
#include "tools/transfer/redis_link.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "wire/pem.h"

enum { IO_BYTES = 65536 };

static const char check_address[] = "check the address, and use rediss:// if and only if the server has TLS";

void redis_link_fail(struct redis_link *link, const char *fix, const char *format, ...)
{
	va_list arguments;

	if (redis_link_failed(link))
		return;
	va_start(arguments, format);
	vsnprintf(link->error, sizeof(link->error), format, arguments);
	va_end(arguments);
	link->fix = fix;
}

/* errno must have been cleared before the call that failed. */
static void fail_io(struct redis_link *link)
{
	const int error = errno;
	const char *tls_reason = ERR_reason_error_string(ERR_peek_error());

	if (tls_reason != NULL)
		redis_link_fail(link,
			"check that the port has TLS; if it wants a client certificate, pass --redis-cert",
			"TLS failed: %s", tls_reason);
	else if (error == EAGAIN)
		redis_link_fail(link, check_address, "the server did not answer within --timeout");
	else
		redis_link_fail(
			link, check_address, "%s", error ? strerror(error) : "the server closed the connection");
}

static SSL_CTX *tls_settings(struct redis_link *link, const struct redis_link_options *options)
{
	SSL_CTX *settings = SSL_CTX_new(TLS_client_method());

	if (settings == NULL || SSL_CTX_set_min_proto_version(settings, TLS1_2_VERSION) != 1)
		abort();
	SSL_CTX_set_verify(settings, SSL_VERIFY_PEER, NULL);
	if (options->ca_file == NULL)
		(void)SSL_CTX_set_default_verify_paths(settings);
	else if (!pem_load_cas(SSL_CTX_get_cert_store(settings), options->ca_file))
		redis_link_fail(
			link, "give --redis-ca a readable PEM file", "no CA certificate in %s", options->ca_file);
	if (options->cert_file != NULL &&
		(!pem_use_chain(settings, options->cert_file) || !pem_use_key(settings, options->cert_file)))
		redis_link_fail(link, "give --redis-cert one PEM file with both: cat client.crt client.key",
			"no certificate with its key in %s", options->cert_file);
	return settings;
}

static void start_tls(struct redis_link *link, const struct redis_link_options *options)
{
	SSL_CTX *settings = tls_settings(link, options);
	BIO *layer = BIO_new_ssl(settings, 1);
	char host[REDIS_HOST_MAX];
	SSL *tls = NULL;

	SSL_CTX_free(settings);
	if (layer == NULL || BIO_get_ssl(layer, &tls) != 1)
		abort();
	link->transport = BIO_push(layer, link->transport);
	memcpy(host, options->url->host, sizeof(host));
	if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), host) != 1 &&
		(SSL_set1_host(tls, host) != 1 || SSL_set_tlsext_host_name(tls, host) != 1))
		redis_link_fail(link, check_address, "the host is not a valid name for TLS");
	ERR_clear_error();
	errno = 0;
	if (redis_link_failed(link) || BIO_do_handshake(layer) == 1)
		return;
	if (SSL_get_verify_result(tls) != X509_V_OK)
		redis_link_fail(link, "pass its CA with --redis-ca, and use the host name that is in the certificate",
			"the server's certificate is not trusted: %s",
			X509_verify_cert_error_string(SSL_get_verify_result(tls)));
	fail_io(link);
}

void redis_link_open(struct redis_link *link, const struct redis_link_options *options)
{
	const struct timeval timeout = { options->timeout_ms / 1000, (suseconds_t)(options->timeout_ms % 1000) * 1000 };

	*link = (struct redis_link){ .context =
					     redisConnectWithTimeout(options->url->host, options->url->port, timeout) };
	if (link->context == NULL)
		abort();
	if (link->context->err != 0 || redisSetTimeout(link->context, timeout) != REDIS_OK) {
		redis_link_fail(link, "check the address, and that Redis is running", "%s", link->context->errstr);
		return;
	}
	link->transport = BIO_new_socket(link->context->fd, BIO_NOCLOSE);
	link->output = BIO_new(BIO_f_buffer());
	if (link->transport == NULL || link->output == NULL || BIO_set_write_buffer_size(link->output, IO_BYTES) != 1)
		abort();
	if (options->url->tls)
		start_tls(link, options);
	BIO_push(link->output, link->transport);
}

void redis_link_send(struct redis_link *link, const struct bytes words[], size_t count)
{
	const char *data[REDIS_LINK_WORDS_MAX];
	size_t sizes[REDIS_LINK_WORDS_MAX];
	char *command;

	assert(count <= REDIS_LINK_WORDS_MAX);
	if (redis_link_failed(link))
		return;
	for (size_t i = 0; i < count; i++) {
		data[i] = words[i].data;
		sizes[i] = words[i].size;
	}
	const int size = (int)redisFormatCommandArgv(&command, (int)count, data, sizes);
	if (size < 0)
		abort();
	errno = 0;
	if (BIO_write(link->output, command, size) != size)
		fail_io(link);
	redisFreeCommand(command);
}

static void read_more(struct redis_link *link)
{
	char input[IO_BYTES];

	errno = 0;
	const int size = BIO_flush(link->output) == 1 ? BIO_read(link->transport, input, sizeof(input)) : -1;
	if (size > 0)
		(void)redisReaderFeed(
			link->context->reader, input, (size_t)size); /* The next reply reports its error. */
	else if (errno != EINTR)
		fail_io(link);
}

redisReply *redis_link_receive(struct redis_link *link)
{
	void *reply = NULL;

	while (!redis_link_failed(link) && reply == NULL) {
		if (redisReaderGetReply(link->context->reader, &reply) != REDIS_OK)
			redis_link_fail(link, check_address, "the reply is not in the Redis protocol");
		else if (reply == NULL)
			read_more(link);
	}
	return reply;
}

void redis_link_close(struct redis_link *link)
{
	BIO_free_all(link->output);
	redisFree(link->context);
}
