// Package domiciletest starts throwaway Domicile nodes for an application's tests.
package domiciletest

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

var variables = []string{"DOMCTL_ENDPOINT", "DOMCTL_CERTS", "DOMCTL_AS_REGION", "REDIS_URL"}

// A Node runs on loopback until its test ends.
type Node struct {
	Config      domicile.Config   // Connects to this node.
	Environment map[string]string // The variables that make an empty Config, or a child process, use this node.
}

// Start starts an empty node with the domctl on the PATH, or fails the test. policies is the path of the application's
// policy file, or empty. Its placement and residency rules are left out.
func Start(t testing.TB, policies string) *Node {
	t.Helper()
	args := []string{"dev", t.TempDir()}
	if policies != "" {
		args = append(args, "--policies", policies)
	}
	// The shell waits for the end of its input, so the node also stops if this process is killed.
	args = append(args, "--", "sh", "-c", "printenv "+strings.Join(variables, " ")+" && read -r line")
	domctl := exec.Command("domctl", args...)
	var log strings.Builder
	domctl.Stderr = &log
	input, err := domctl.StdinPipe()
	check(t, err)
	output, err := domctl.StdoutPipe()
	check(t, err)
	check(t, domctl.Start())
	stop := func() {
		input.Close()
		_ = domctl.Wait() // The exit code is that of the shell's read.
	}

	environment := map[string]string{}
	lines := bufio.NewScanner(output)
	for _, name := range variables {
		if !lines.Scan() {
			stop()
			t.Fatalf("cannot start a test node:\n%s", log.String())
		}
		environment[name] = lines.Text()
	}
	t.Cleanup(stop)
	// A client prefers a variable such as DOMCTL_ENDPOINT_EU_WEST_1, which may name a real cluster.
	for _, entry := range os.Environ() {
		inherited, _, _ := strings.Cut(entry, "=")
		for _, name := range variables {
			if strings.HasPrefix(inherited, name+"_") {
				environment[inherited] = environment[name]
			}
		}
	}
	certs := environment["DOMCTL_CERTS"]
	return &Node{Environment: environment, Config: domicile.Config{
		Endpoints: []string{environment["DOMCTL_ENDPOINT"]},
		CAFile:    filepath.Join(certs, "cas.pem"),
		CertFile:  filepath.Join(certs, "client-local.crt"),
		KeyFile:   filepath.Join(certs, "client-local.key"),
	}}
}

// Connect returns a client that is closed when the test ends, or fails the test.
func (n *Node) Connect(t testing.TB) *domicile.Client {
	t.Helper()
	client, err := domicile.Connect(context.Background(), n.Config)
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("cannot use a test node: %v", err)
	}
}
