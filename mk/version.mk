# The version and the commit that programs report.

# The commit of a checkout, with -modified if tracked files differ from it. `git archive` writes it into mk/commit, and
# BUILD_COMMIT=... names it for any other copy of the sources.
BUILD_COMMIT ?= $(shell sed -n 's/^\([0-9a-f]\{12\}\).*/\1/p' mk/commit | grep . || \
	{ test -e .git && commit=$$(git rev-parse --short=12 HEAD 2>/dev/null) && \
	  echo $$commit$$(git --no-optional-locks status --porcelain --untracked-files=no | sed -n '1s/.*/-modified/p'); } || \
	echo unknown)
# Packages are built in a copy that has no .git.
ifneq ($(filter deb fresh,$(MAKECMDGOALS)),)
export BUILD_COMMIT := $(BUILD_COMMIT)
endif

# Only the shipped programs link this object, in place of base/build_commit.o, so a new commit relinks no test program.
.PHONY: commit-may-have-changed
$(OUT)/build_commit.c: commit-may-have-changed
	@mkdir -p $(@D)
	$(Q)commit='$(BUILD_COMMIT)'; echo "$$commit" | grep -Eqx '[A-Za-z0-9._+-]{1,64}' || \
	  { echo "BUILD_COMMIT must be 1 to 64 letters, digits or ._+-" >&2; exit 1; }; \
	printf '#include "base/build_commit.h"\nconst char build_commit[] = "%s";\n' "$$commit" > $@.$$$$ && \
	  if cmp -s $@.$$$$ $@; then rm $@.$$$$; else mv $@.$$$$ $@; fi
$(COMMIT_OBJECT): $(OUT)/build_commit.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -c $< -o $@

# VERSION is a compiler flag, which the lists of headers do not cover.
$(call objects,$(shell grep -rls --include='*.c' DOMICILE_VERSION base bench server storage tools)): $(OUT)/obj/version-$(VERSION)
$(OUT)/obj/version-$(VERSION):
	@mkdir -p $(@D) && rm -f $(OUT)/obj/version-* && touch $@
