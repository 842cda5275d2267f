/* Native methods for aliases. */
#include "client/drivers/java/jni/bridge.h"

jlong NATIVE(aliasSet, jlong client, jbyteArray alias_array, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes alias = copy_bytes(&args, alias_array);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(
		&args, args.failed ? NULL : dom_alias_set(to_pointer(client), alias, subject, &args.options));
}

jlong NATIVE(aliasGet, jlong client, jbyteArray alias_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes alias = copy_bytes(&args, alias_array);

	return arguments_end(&args, args.failed ? NULL : dom_alias_get(to_pointer(client), alias, &args.options));
}

jlong NATIVE(aliasDelete, jlong client, jbyteArray alias_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes alias = copy_bytes(&args, alias_array);

	return arguments_end(&args, args.failed ? NULL : dom_alias_delete(to_pointer(client), alias, &args.options));
}

jlong NATIVE(aliasList, jlong client, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args, args.failed ? NULL : dom_alias_list(to_pointer(client), subject, &args.options));
}
