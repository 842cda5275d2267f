/* See server/daemon/encryption/pkcs11_token.h. */
#include "server/daemon/encryption/pkcs11_token.h"

#include <p11-kit/p11-kit.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/sha256.h"

enum { PIN_MAX = 512, SLOTS_MAX = 1024, REJECTED_MAX = 2 * CONFIG_KEYS_MAX + 1 };

struct token_module {
	CK_FUNCTION_LIST *api;
	pthread_mutex_t lock; /* Held for a session. It also guards the rejected logins. */
	/* Digests of struct login. A token locks its user out after a few wrong PINs, so none is tried twice. */
	uint8_t rejected[REJECTED_MAX][SHA256_SIZE];
	size_t rejected_count; /* Of all time; `rejected` is a ring. */
	struct token_module *next;
};

struct login {
	CK_UTF8CHAR label[sizeof(((CK_TOKEN_INFO *)NULL)->label)];
	CK_UTF8CHAR serial[sizeof(((CK_TOKEN_INFO *)NULL)->serialNumber)];
	struct timespec file_changed;
	uint8_t file[PIN_MAX];
};

static pthread_mutex_t modules_lock = PTHREAD_MUTEX_INITIALIZER;
static struct token_module *modules;

enum status token_fail(struct key_call *call, const char *step, CK_RV result)
{
	static const CK_RV refusals[] = { CKR_PIN_INCORRECT, CKR_PIN_INVALID, CKR_PIN_LEN_RANGE, CKR_PIN_EXPIRED,
		CKR_PIN_LOCKED, CKR_USER_PIN_NOT_INITIALIZED, CKR_KEY_FUNCTION_NOT_PERMITTED, CKR_KEY_TYPE_INCONSISTENT,
		CKR_KEY_SIZE_RANGE, CKR_MECHANISM_INVALID, CKR_FUNCTION_REJECTED, CKR_ENCRYPTED_DATA_INVALID };
	enum status status = STATUS_CANNOT_CONNECT;

	for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++)
		if (result == refusals[i])
			status = STATUS_DENIED;
	return key_call_fail(call, status, "PKCS #11: cannot %s: %s (0x%lx)", step, p11_kit_strerror(result), result);
}

/* NULL unless pin-source is an absolute path, or a file: URI of one. */
static const char *pin_path(const P11KitUri *uri)
{
	const char *source = p11_kit_uri_get_pin_source(uri);

	if (source && strncmp(source, "file:", strlen("file:")) == 0)
		source += strlen("file:");
	return source && source[0] == '/' ? source : NULL;
}

/* The caller frees *uri, also after a failure. */
static const char *parse_uri(const char *attributes, P11KitUri **uri)
{
	char text[sizeof("pkcs11:") + KEY_NAME_MAX];

	snprintf(text, sizeof(text), "pkcs11:%s", attributes);
	*uri = p11_kit_uri_new();
	if (!*uri)
		return "out of memory";
	if (p11_kit_uri_parse(text, P11_KIT_URI_FOR_ANY, *uri) != P11_KIT_URI_OK || p11_kit_uri_any_unrecognized(*uri))
		return "the URI is invalid; write pkcs11:token=LABEL;object=LABEL?module-path=PATH&pin-source=PATH";
	const CK_ATTRIBUTE *class = p11_kit_uri_get_attribute(*uri, CKA_CLASS);
	const char *module = p11_kit_uri_get_module_path(*uri);

	if (class && *(const CK_OBJECT_CLASS *)class->pValue != CKO_SECRET_KEY)
		return "the object must be an AES key; write type=secret-key, or omit the type";
	if (!p11_kit_uri_get_attribute(*uri, CKA_LABEL) && !p11_kit_uri_get_attribute(*uri, CKA_ID))
		return "the URI names no key; add object=LABEL or id=ID";
	if (!module || module[0] != '/')
		return "the URI needs module-path, after the '?', with the full path of the token's library";
	return pin_path(*uri) ? NULL : "the URI needs pin-source, with the full path of a file that holds the PIN";
}

const char *pkcs11_check_name(const struct key_name *name)
{
	P11KitUri *uri;
	const char *problem = parse_uri(name->target, &uri);

	p11_kit_uri_free(uri);
	return problem;
}

/* Unmanaged, because p11-kit's wrappers need writable code, which the systemd unit forbids. */
static enum status load_module(struct key_call *call, const char *path, struct token_module **found)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, p11_kit_be_quiet); /* It would write to the log directly. */
	CK_FUNCTION_LIST *api = p11_kit_module_load(path, P11_KIT_MODULE_UNMANAGED);

	if (!api)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "PKCS #11: %s",
			p11_kit_message() ? p11_kit_message() : "cannot load the module");
	pthread_mutex_lock(&modules_lock);
	struct token_module *module = modules;

	while (module && module->api != api)
		module = module->next;
	if (!module && (module = calloc(1, sizeof(*module))) != NULL) {
		module->api = api;
		module->next = modules;
		pthread_mutex_init(&module->lock, NULL);
		modules = module;
	} else {
		p11_kit_module_release(api);
	}
	pthread_mutex_unlock(&modules_lock);
	*found = module;
	return module ? STATUS_OK : key_call_fail(call, STATUS_CANNOT_CONNECT, "out of memory");
}

static bool slot_matches(const struct token_session *session, CK_SLOT_ID slot, CK_TOKEN_INFO *token)
{
	const CK_SLOT_ID wanted = p11_kit_uri_get_slot_id(session->uri);
	CK_SLOT_INFO about;
	CK_INFO library;

	return (wanted == (CK_SLOT_ID)-1 || wanted == slot) && session->api->C_GetInfo(&library) == CKR_OK &&
	       p11_kit_uri_match_module_info(session->uri, &library) &&
	       session->api->C_GetSlotInfo(slot, &about) == CKR_OK &&
	       p11_kit_uri_match_slot_info(session->uri, &about) &&
	       session->api->C_GetTokenInfo(slot, token) == CKR_OK && (token->flags & CKF_TOKEN_INITIALIZED) != 0 &&
	       p11_kit_uri_match_token_info(session->uri, token);
}

/* A token that is absent is an outage: that is how a network HSM looks when it cannot be reached. */
static enum status open_token(struct key_call *call, struct token_session *session, struct login *login)
{
	CK_SLOT_ID slots[SLOTS_MAX], slot = 0;
	CK_ULONG count = 0, matches = 0;
	CK_TOKEN_INFO token;
	/* Only a call without a list makes a module look for new slots. */
	CK_RV result = session->api->C_GetSlotList(CK_TRUE, NULL, &count);

	count = SLOTS_MAX;
	if (result == CKR_OK)
		result = session->api->C_GetSlotList(CK_TRUE, slots, &count);
	if (result != CKR_OK)
		return token_fail(call, "list the tokens", result);
	for (CK_ULONG i = 0; i < count; i++) {
		if (!slot_matches(session, slots[i], &token))
			continue;
		matches++;
		slot = slots[i];
		memcpy(login->label, token.label, sizeof(login->label));
		memcpy(login->serial, token.serialNumber, sizeof(login->serial));
	}
	if (matches != 1)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "PKCS #11: %s",
			matches == 0 ? "no token matches the URI" : "several tokens match the URI; add serial=NUMBER");
	result = session->api->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, &session->handle);
	return result == CKR_OK ? STATUS_OK : token_fail(call, "open a session", result);
}

static enum status log_in(struct key_call *call, const struct token_session *session, struct login *login)
{
	struct token_module *module = session->module;
	const char *path = pin_path(session->uri);
	uint8_t digest[SHA256_SIZE];
	struct stat about;
	size_t size;

	if (key_call_read_secret(call, "PIN file", path, login->file, sizeof(login->file), &size) != STATUS_OK)
		return STATUS_CANNOT_CONNECT;
	const struct bytes pin = key_text_trim(bytes_of(login->file, size));

	if (pin.size == 0)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "the PIN file %s is empty", path);
	if (stat(path, &about) == 0)
		login->file_changed = about.st_mtim;
	sha256_of(bytes_of(login, sizeof(*login)), digest);
	bool rejected = false;

	for (size_t i = 0; i < REJECTED_MAX; i++)
		rejected = rejected || memcmp(module->rejected[i], digest, sizeof(digest)) == 0;
	if (!rejected) {
		const CK_RV result =
			session->api->C_Login(session->handle, CKU_USER, (CK_UTF8CHAR *)pin.data, pin.size);

		if (result == CKR_OK)
			return STATUS_OK;
		if (result != CKR_PIN_INCORRECT && result != CKR_PIN_INVALID && result != CKR_PIN_LEN_RANGE)
			return token_fail(call, "log in", result);
		memcpy(module->rejected[module->rejected_count++ % REJECTED_MAX], digest, sizeof(digest));
	}
	return key_call_fail(call, STATUS_DENIED,
		"PKCS #11: the token rejected the PIN; to avoid a lockout, it is tried again only after %s is modified",
		path);
}

enum status token_session_open(struct key_call *call, struct token_session *session)
{
	CK_C_INITIALIZE_ARGS threads = { .flags = CKF_OS_LOCKING_OK };
	struct login login;

	memset(session, 0, sizeof(*session));
	const char *problem = parse_uri(call->name.target, &session->uri);

	if (problem)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "%s", problem);
	enum status status = load_module(call, p11_kit_uri_get_module_path(session->uri), &session->module);

	if (!session->module)
		return status;
	pthread_mutex_lock(&session->module->lock);
	const CK_RV result = call->cancelled ? CKR_CANCEL : session->module->api->C_Initialize(&threads);

	/* The second result follows a C_Finalize() that failed. */
	if (result != CKR_OK && result != CKR_CRYPTOKI_ALREADY_INITIALIZED)
		return token_fail(call, "initialize the module", result);
	session->api = session->module->api;
	memset(&login, 0, sizeof(login));
	status = open_token(call, session, &login);
	if (status == STATUS_OK)
		status = log_in(call, session, &login);
	cipher_wipe(&login, sizeof(login));
	return status;
}

void token_session_close(struct token_session *session)
{
	if (session->handle != CK_INVALID_HANDLE)
		session->api->C_CloseSession(session->handle);
	if (session->api)
		session->api->C_Finalize(NULL);
	if (session->module)
		pthread_mutex_unlock(&session->module->lock);
	p11_kit_uri_free(session->uri);
}
