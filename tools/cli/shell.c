/* tools/shell.c: `domctl shell`: domctl without its name, line by line. Each line is run by this same program in a
 * process of its own, with a connection of its own: no command leaves anything to the next one, or ends the shell. What
 * counts for all of them, the shell's own flags and \region, is in the environment, where domctl looks for a flag that
 * the line does not give.
 *
 * On a terminal libedit reads the lines. Elsewhere they are read byte by byte, so that what follows a line is its
 * command's standard input, as in a script. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <histedit.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <wchar.h>

#include "base/clock.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/parse.h"

enum { OFFERS_MAX = 128, HISTORY_LINES = 1000 };

static const char program_path[] = "/proc/self/exe"; /* also when a package has put another one in its place */

static volatile sig_atomic_t interrupted; /* by Ctrl-C, since the line was begun */

struct shell {
	const struct invocation *invocation;
	const char *history_file; /* NULL: none */
	EditLine *editor;	  /* NULL: no terminal */
	History *history;
	bool timing, ended;
	int code; /* of the last command */
};

/* --- running a line ---------------------------------------------------------------------------------------- */

static int exit_code_of(pid_t pid)
{
	int status = 0;

	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

static void run_command(struct shell *shell, char *argv[])
{
	uint64_t begin_ns = clock_boot_ns();
	pid_t pid;
	int error = posix_spawn(&pid, program_path, NULL, NULL, argv, environ);

	if (error != 0) {
		shell->code =
			fail(shell->invocation, "DOM-D003", "the command cannot be run", NULL, "%s", strerror(error));
		return;
	}
	shell->code = exit_code_of(pid);
	if (shell->code == 128 + SIGINT && shell->editor != NULL)
		fputc('\n', stderr); /* behind the ^C */
	if (shell->timing)
		fprintf(stderr, "took %.1f ms\n", (double)(clock_boot_ns() - begin_ns) / 1e6);
}

static void set_region(struct shell *shell, const char *name)
{
	(void)shell;
	setenv("DOMCTL_AS_REGION", name == NULL ? "" : name, 1);
}

static void switch_timing(struct shell *shell, const char *argument)
{
	(void)argument;
	shell->timing = !shell->timing;
}

static void end(struct shell *shell, const char *argument)
{
	(void)argument;
	shell->ended = true;
}

static const struct own_word {
	const char *word, *what;
	void (*run)(struct shell *shell, const char *argument); /* NULL: none was given */
} own_words[] = {
	{ "\\q", "quit", end },
	{ "\\region", "act as a client in a region", set_region },
	{ "\\timing", "toggle command timing", switch_timing },
};
enum { OWN_WORD_COUNT = sizeof(own_words) / sizeof(own_words[0]) };

static void run_own_word(struct shell *shell, const char *word, const char *argument)
{
	for (size_t i = 0; i < OWN_WORD_COUNT; i++) {
		if (strcmp(word, own_words[i].word + 1) == 0) {
			own_words[i].run(shell, argument);
			return;
		}
	}
	shell->code = fail(shell->invocation, "DOM-U001", "unknown backslash command",
		"use \\q, \\region [NAME] or \\timing", "\\%s", word);
}

static void run_line(struct shell *shell, char *line)
{
	bool own;
	char open, **argv;
	int argc;

	line += strspn(line, " \t");
	if (line[0] == '#')
		return;
	own = line[0] == '\\';
	argv = parse_words(line + (own ? 1 : 0), &argc, &open);
	if (open != 0)
		shell->code = fail(shell->invocation, "DOM-U004", "unexpected end of line",
			"close the quote, or write \\\\ for a backslash", "unterminated %c", open);
	else if (own)
		run_own_word(shell, argc > 1 ? argv[1] : "", argv[argc > 2 ? 2 : argc]);
	else if (argc == 2 && strcmp(argv[1], "exit") == 0)
		shell->ended = true;
	else if (argc > 1)
		run_command(shell, argv);
	free(argv);
}

/* --- completion -------------------------------------------------------------------------------------------- */

struct offers {
	char *lines[OFFERS_MAX]; /* the word, behind a tab what it is */
	size_t count;
};

static void add_offer(struct offers *offers, char *line)
{
	line[strcspn(line, "\n")] = '\0';
	if (offers->count < OFFERS_MAX)
		offers->lines[offers->count++] = line;
	else
		free(line);
}

/* From `domctl __complete`, as for any shell. */
static void ask_offers(struct offers *offers, char *const words[], int count)
{
	static char complete[] = "__complete", separator[] = "--";
	posix_spawn_file_actions_t actions;
	char **argv = calloc((size_t)count + 3, sizeof(*argv)), *line = NULL;
	int ends[2];
	size_t capacity = 0;
	FILE *answer;
	pid_t pid;

	if (argv == NULL || pipe2(ends, O_CLOEXEC) != 0)
		abort();
	argv[0] = words[0];
	argv[1] = complete;
	argv[2] = separator;
	memcpy(argv + 3, words + 1, (size_t)(count - 1) * sizeof(*argv));
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
	posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0);
	if (posix_spawn(&pid, program_path, &actions, NULL, argv, environ) != 0)
		pid = 0;
	close(ends[1]);
	answer = fdopen(ends[0], "r");
	while (answer != NULL && getline(&line, &capacity, answer) > 0) {
		add_offer(offers, line);
		line = NULL;
	}
	free(line);
	if (answer != NULL)
		fclose(answer);
	if (pid > 0)
		(void)exit_code_of(pid);
	posix_spawn_file_actions_destroy(&actions);
	free(argv);
}

static void offer_own_words(struct offers *offers, const char *typed)
{
	for (size_t i = 0; i < OWN_WORD_COUNT; i++) {
		char *line;

		if (strncmp(own_words[i].word, typed, strlen(typed)) != 0)
			continue;
		if (asprintf(&line, "%s\t%s", own_words[i].word, own_words[i].what) < 0)
			abort();
		add_offer(offers, line);
	}
}

/* What all offers begin with. */
static size_t common_size(const struct offers *offers)
{
	size_t common = strcspn(offers->lines[0], "\t");

	for (size_t i = 1; i < offers->count; i++) {
		size_t same = 0;

		while (same < common && offers->lines[i][same] == offers->lines[0][same])
			same++;
		common = same;
	}
	return common;
}

static unsigned char take_offers(EditLine *editor, int key, struct offers *offers, const char *typed, bool quoted)
{
	size_t common = offers->count == 0 ? 0 : common_size(offers);
	char *first = offers->lines[0];

	if (common == 0 && offers->count < 2)
		return CC_ERROR;
	if (strcmp(first, "@file") == 0)
		return _el_fn_complete(editor, key);
	if (offers->count == 1 || common > strlen(typed)) {
		bool whole = offers->count == 1 && first[common - 1] != '=' && !quoted;

		first[common] = '\0';
		el_insertstr(editor, first + strlen(typed));
		if (whole)
			el_insertstr(editor, " ");
		return CC_REFRESH;
	}
	putchar('\n');
	for (size_t i = 0; i < offers->count; i++) {
		int size = (int)strcspn(offers->lines[i], "\t");
		const char *what = offers->lines[i] + size;

		printf("  %-*.*s%s%s\n", what[0] == '\0' ? 0 : 20, size, offers->lines[i], what[0] == '\0' ? "" : "  ",
			what[0] == '\0' ? "" : what + 1);
	}
	return CC_REDISPLAY;
}

static unsigned char complete(EditLine *editor, int key)
{
	static char as_region[] = "--as-region";
	const LineInfo *typed = el_line(editor);
	struct offers offers = { .count = 0 };
	char *line, *text, open, **argv, *word;
	unsigned char result;
	int argc;
	bool own;

	/* The dot keeps a last word that is empty. */
	if (asprintf(&line, "%.*s.", (int)(typed->cursor - typed->buffer), typed->buffer) < 0)
		abort();
	text = line + strspn(line, " \t");
	own = text[0] == '\\';
	argv = parse_words(text + (own ? 1 : 0), &argc, &open);
	word = argv[argc - 1];
	word[strlen(word) - 1] = '\0';
	if (own && argc == 2) {
		word = text;
		offer_own_words(&offers, word);
	} else {
		if (own && strcmp(argv[1], "region") == 0)
			argv[1] = as_region;
		ask_offers(&offers, argv, argc);
	}
	/* Who gives up the line while a cluster is asked has given up the line. */
	result = interrupted ? CC_EOF : take_offers(editor, key, &offers, word, open != 0);
	for (size_t i = 0; i < offers.count; i++)
		free(offers.lines[i]);
	free(argv);
	free(line);
	return result;
}

/* --- reading lines ----------------------------------------------------------------------------------------- */

static void on_interrupt(int number)
{
	(void)number;
	interrupted = 1;
}

static char *prompt(EditLine *editor)
{
	static char text[128];
	const char *region = getenv("DOMCTL_AS_REGION");

	(void)editor;
	snprintf(text, sizeof(text), "%.100s> ", region == NULL || region[0] == '\0' ? "domctl" : region);
	return text;
}

/* Ctrl-C is for what runs here, not for who runs the shell: a demo would end, and its cluster. */
static void give_terminal(pid_t group)
{
	void (*before)(int) = signal(SIGTTOU, SIG_IGN);

	tcsetpgrp(STDIN_FILENO, group);
	signal(SIGTTOU, before);
}

static pid_t take_terminal(void)
{
	/* Without SA_RESTART, so that it ends the reading of a line; commands begin without it. */
	const struct sigaction interrupt = { .sa_handler = on_interrupt };
	pid_t owner = tcgetpgrp(STDIN_FILENO);

	sigaction(SIGINT, &interrupt, NULL);
	if (owner == getpgrp() && owner != getpid() && setpgid(0, 0) == 0) {
		signal(SIGTSTP, SIG_IGN); /* nobody would wake this group up again */
		give_terminal(getpid());
	}
	return owner;
}

static int open_history(struct shell *shell)
{
	const char *file = shell->history_file;
	HistEvent event;

	shell->history = history_init();
	if (shell->history == NULL)
		abort();
	history(shell->history, &event, H_SETSIZE, HISTORY_LINES);
	history(shell->history, &event, H_SETUNIQUE, 1);
	/* What is no history is not written over. */
	if (file != NULL && ((access(file, F_OK) == 0 && history(shell->history, &event, H_LOAD, file) < 0) ||
				    history(shell->history, &event, H_SAVE, file) < 0))
		return fail(shell->invocation, "DOM-D003", "cannot use the history file",
			"use a new file, or one written by `domctl shell`", "%s", file);
	return EXIT_OK;
}

/* Like read(), but it fails with EINTR after any Ctrl-C during this line. A plain read() would miss one that came while
 * the editor was echoing. Ctrl-C also discards pending input, so the read after ppoll() must not block. */
static ssize_t read_byte(char *byte)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
	const int flags = fcntl(STDIN_FILENO, F_GETFL);
	sigset_t interrupt, before;
	ssize_t count = -1;
	int error = EAGAIN;

	sigemptyset(&interrupt);
	sigaddset(&interrupt, SIGINT);
	sigprocmask(SIG_BLOCK, &interrupt, &before);
	while (!interrupted && count < 0 && error == EAGAIN) {
		if (ppoll(&input, 1, NULL, &before) < 0)
			continue;
		fcntl(STDIN_FILENO, F_SETFL, flags | O_NONBLOCK);
		count = read(STDIN_FILENO, byte, 1);
		error = errno;
		fcntl(STDIN_FILENO, F_SETFL, flags);
	}
	sigprocmask(SIG_SETMASK, &before, NULL);
	errno = interrupted ? EINTR : error;
	return count;
}

/* For libedit: 1 for a key, 0 at the end of input, -1 on an error. Invalid UTF-8 is skipped. */
static int read_key(EditLine *editor, wchar_t *key)
{
	mbstate_t state = { 0 };
	ssize_t count;
	char byte;

	(void)editor;
	while ((count = read_byte(&byte)) == 1) {
		const size_t used = mbrtowc(key, &byte, 1, &state);

		if (used <= 1)
			return 1;
		if (used == (size_t)-1)
			state = (mbstate_t){ 0 };
	}
	*key = L'\0';
	return (int)count;
}

static int open_editor(struct shell *shell)
{
	int code = open_history(shell);

	if (code != EXIT_OK)
		return code;
	setlocale(LC_CTYPE, "C.UTF-8"); /* as everything that domctl prints */
	shell->editor = el_init("domctl", stdin, stdout, stderr);
	if (shell->editor == NULL)
		return fail(shell->invocation, "DOM-D003", "the terminal cannot be used", NULL, NULL);
	el_set(shell->editor, EL_PROMPT, prompt);
	el_set(shell->editor, EL_GETCFN, read_key);
	el_set(shell->editor, EL_EDITOR, "emacs");
	el_set(shell->editor, EL_HIST, history, shell->history);
	el_set(shell->editor, EL_ADDFN, "domctl-complete", "complete a word", complete);
	el_source(shell->editor, NULL); /* ~/.editrc */
	el_set(shell->editor, EL_BIND, "^I", "domctl-complete", NULL);
	return EXIT_OK;
}

/* For the caller to free; NULL: there are no more. */
static char *edited_line(struct shell *shell)
{
	const char *typed;
	HistEvent event;
	char *line;
	int size;

	do {
		interrupted = 0;
		el_resize(shell->editor);
		/* Before the prompt: keys that come at once are the editor's too. */
		el_set(shell->editor, EL_PREP_TERM, 1);
		typed = el_gets(shell->editor, &size);
		if (typed == NULL || size <= 0)
			putchar('\n');
	} while (interrupted && (typed == NULL || size <= 0));
	if (typed == NULL || size <= 0)
		return NULL;
	line = strndup(typed, strcspn(typed, "\n"));
	if (line == NULL)
		abort();
	if (line[strspn(line, " \t")] != '\0') {
		history(shell->history, &event, H_ENTER, line);
		if (shell->history_file != NULL)
			history(shell->history, &event, H_SAVE, shell->history_file);
	}
	return line;
}

static char *plain_line(void)
{
	char *line = NULL;
	size_t capacity = 0;

	if (getline(&line, &capacity, stdin) > 0) {
		line[strcspn(line, "\n")] = '\0';
		return line;
	}
	free(line);
	return NULL;
}

static void pass_flags_on(const struct invocation *invocation)
{
	char name[64];

	for (uint32_t i = 0; i < invocation->given_count; i++) {
		const struct flag *flag = invocation->given[i].flag;

		for (size_t k = 0; global_flags[k] != NULL; k++) {
			if (global_flags[k] != flag)
				continue;
			flag_variable(flag, name, sizeof(name));
			setenv(name, flag->kind == FLAG_SWITCH ? "1" : invocation->given[i].value, 1);
		}
	}
}

int run_shell(const struct invocation *invocation)
{
	struct shell shell = { .invocation = invocation, .history_file = flag_text(invocation, "history") };
	bool terminal = on_terminal(stdin) && on_terminal(stdout);
	pid_t owner = 0;
	char *line;

	pass_flags_on(invocation);
	if (terminal) {
		int code = open_editor(&shell);

		if (code != EXIT_OK)
			return code;
		owner = take_terminal();
		if (!invocation->quiet)
			puts("Type commands without `domctl`. `help` lists them; Ctrl-D quits.");
	} else {
		setvbuf(stdin, NULL, _IONBF, 0);
	}
	while (!shell.ended && (line = terminal ? edited_line(&shell) : plain_line()) != NULL) {
		run_line(&shell, line);
		free(line);
	}
	if (terminal) {
		el_end(shell.editor);
		history_end(shell.history);
		give_terminal(owner);
	}
	return shell.code;
}
