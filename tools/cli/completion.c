/* tools/completion.c: `domctl completion SHELL`: the part of completion that a shell runs. It knows its shell and
 * nothing of domctl: it hands the words over to tools/complete.c, and takes what comes back. */
#include <stdio.h>
#include <string.h>

#include "tools/cli/errors.h"

static const struct stub {
	const char *shell, *text;
} stubs[] = {
	/* bash cuts words at '=' and ':' and replaces what is behind the cut, $2. */
	{ "bash", "# bash completion of domctl: put it into /usr/share/bash-completion/completions/domctl\n"
		  "_domctl() {\n"
		  "\tlocal words word\n"
		  "\tread -ra words <<<\"${COMP_LINE:0:COMP_POINT}.\" # the dot keeps a last word that is empty\n"
		  "\tword=${words[-1]%.}\n"
		  "\twords[-1]=$word\n"
		  "\tmapfile -t COMPREPLY < <(\"${words[0]}\" __complete -- \"${words[@]:1}\" 2>/dev/null)\n"
		  "\tif [ \"${COMPREPLY[*]}\" = @file ]; then\n"
		  "\t\tcompopt -o filenames\n"
		  "\t\tmapfile -t COMPREPLY < <(compgen -f -- \"$2\")\n"
		  "\t\treturn\n"
		  "\tfi\n"
		  "\tCOMPREPLY=(\"${COMPREPLY[@]%%$'\\t'*}\")\n"
		  "\tCOMPREPLY=(\"${COMPREPLY[@]#\"${word%\"$2\"}\"}\")\n"
		  "\t[[ ${COMPREPLY[0]} != *= ]] || compopt -o nospace\n"
		  "}\n"
		  "complete -F _domctl domctl\n" },
	{ "zsh", "#compdef domctl\n"
		 "# zsh completion of domctl: put it as _domctl into a directory of $fpath\n"
		 "_domctl() {\n"
		 "\tlocal -a offers end\n"
		 "\toffers=(\"${(@f)$(${~words[1]} __complete -- \"${(@Q)words[2,CURRENT-1]}\" \"${(Q)PREFIX}\" "
		 "2>/dev/null)}\")\n"
		 "\tif [[ $offers[1] == @file ]]; then\n"
		 "\t\tcompset -P '--*='\n"
		 "\t\t_files\n"
		 "\t\treturn\n"
		 "\tfi\n"
		 "\t[[ -n $offers[1] ]] || return 1\n"
		 "\t[[ ${offers[1]%%$'\\t'*} != *= ]] || end=(-S '')\n"
		 "\toffers=(\"${(@)offers//:/\\\\:}\")\n"
		 "\toffers=(\"${(@)offers/$'\\t'/:}\")\n"
		 "\t_describe domctl offers \"$end[@]\"\n"
		 "}\n"
		 "if [[ $funcstack[1] == _domctl ]]; then\n"
		 "\t_domctl\n"
		 "else\n"
		 "\tcompdef _domctl domctl\n"
		 "fi\n" },
	{ "fish", "# fish completion of domctl: put it into /usr/share/fish/vendor_completions.d/domctl.fish\n"
		  "function __domctl_offers\n"
		  "\tset -l words (commandline -opc)\n"
		  "\tset -l word (commandline -ct)\n"
		  "\tset -l offers ($words[1] __complete -- $words[2..-1] $word 2>/dev/null)\n"
		  "\tif test \"$offers\" = @file\n"
		  "\t\tset -l flag \"$(string match -r -- '^--[^=]*=' $word)\"\n"
		  "\t\tset offers $flag(__fish_complete_path (string replace -- \"$flag\" '' $word))\n"
		  "\tend\n"
		  "\tprintf '%s\\n' $offers\n"
		  "end\n"
		  "complete -c domctl -f -a '(__domctl_offers)'\n" },
};

int run_completion(const struct invocation *invocation)
{
	for (size_t i = 0; i < sizeof(stubs) / sizeof(stubs[0]); i++) {
		if (strcmp(invocation->arguments[0], stubs[i].shell) == 0) {
			fputs(stubs[i].text, stdout);
			return EXIT_OK;
		}
	}
	return fail(invocation, "DOM-U004", "no completion for that shell", "use bash, zsh or fish", "%s",
		invocation->arguments[0]);
}
