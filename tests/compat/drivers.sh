# shellcheck shell=bash
# Builds a release's programs for this tree's driver packages.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
sources=$RELEASED/tests/drivers

is_built() { # LANGUAGE PATTERN
	compgen -G "$2" >/dev/null && return
	shown "$1 is left out: its driver is not built"
	return 1
}

newest() { printf '%s\n' "$@" | sort -V | tail -n 1; }

use_go_driver() {
	export GOPROXY=off GOTOOLCHAIN=local GOFLAGS=-buildvcs=false GOWORK=$SCRATCH/go.work GOPATH=$SCRATCH/go \
		GOCACHE=$OUT/drivers/go/cache
	expect 0 go work init "$(newest "$BUILD"/drivers/domicile-go-*)" "$sources/go"
}

# Compiles against the released classes, and sets JAVA to a command that runs the result with this tree's jar.
compile_java() { # SOURCE...
	local quick=(-XX:+UseSerialGC -XX:TieredStopAtLevel=1)
	PATH=${JAVA_HOME:+$JAVA_HOME/bin:}$PATH
	expect 0 javac "${quick[@]/#/-J}" -d "$SCRATCH/classes" "$RELEASED"/client/drivers/java/src/domicile/*.java "$@"
	rm -r "$SCRATCH/classes/domicile"
	# shellcheck disable=SC2034
	JAVA=(java "${quick[@]}" --enable-native-access=ALL-UNNAMED
		-cp "$(newest "$BUILD"/drivers/domicile-*.jar):$SCRATCH/classes")
}
