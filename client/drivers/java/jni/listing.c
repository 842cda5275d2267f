/* Native methods for scans, lists of subjects and exports. */
#include "client/drivers/java/jni/bridge.h"

jlong NATIVE(list, jlong client, jboolean subjects, jbyteArray prefix, jbyteArray start, jbyteArray end,
	jbyteArray cursor, jint limit, jint flags, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_range range = {
		.size = sizeof(range),
		.prefix = copy_bytes(&args, prefix),
		.start = copy_bytes(&args, start),
		.end = copy_bytes(&args, end),
		.cursor = copy_bytes(&args, cursor),
		.home = args.options.home,
		.limit = (uint32_t)limit,
		.flags = (uint32_t)flags,
	};

	if (args.failed)
		return arguments_end(&args, NULL);
	args.options.home = NULL;
	return arguments_end(
		&args, (subjects ? dom_subject_list : dom_scan_range)(to_pointer(client), &range, &args.options));
}

jlong NATIVE(subjectExport, jlong client, jbyteArray subject_array, jbyteArray cursor_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);
	const dom_bytes cursor = copy_bytes(&args, cursor_array);

	return arguments_end(
		&args, args.failed ? NULL : dom_subject_export(to_pointer(client), subject, cursor, &args.options));
}
