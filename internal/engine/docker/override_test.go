package docker

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/progress"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/testx/wait"
)

// upWith prepares a `compose up` command with a fake docker program. The fake runs the given shell script in a
// temporary directory. The returned buffer captures standard error.
func upWith(t *testing.T, script string, connect func(context.Context) (*client.Client, error)) (*Compose, *strings.Builder) {
	t.Helper()
	dir, stderr := t.TempDir(), new(strings.Builder)
	path := filepath.Join(dir, "docker")
	if err := os.WriteFile(path, []byte("#!/bin/sh\ncd "+dir+"\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	env := &engine.Env{Stderr: stderr, Progress: progress.New(io.Discard), Connect: connect, Dial: func() (*client.Client, error) { return client.New("unix://" + dir + "/absent.sock") }}
	env.DataDir = func() string { return dir }
	c, err := NewCompose(env, path, []string{"--file", filepath.Join(dir, "compose.yaml"), "up"})
	if err != nil {
		t.Fatal(err)
	}
	return c, stderr
}

// TestUpListsNetworksOnceWhileLoading uses a fake docker whose `compose config` blocks until `network ls` has run.
func TestUpListsNetworksOnceWhileLoading(t *testing.T) {
	c, _ := upWith(t, `case $1 in
network) echo x >>listed; echo '1|false||shop-default|shop_default' ;;
compose) until [ -e listed ]; do sleep 0.01; done; echo 'name: shop' ;;
esac`, func(context.Context) (*client.Client, error) { return nil, errors.New("no agent") })
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	cl, err := c.loadAndConnect(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := c.findManaged(ctx); err != nil || c.managed["shop_default"] != "shop-default" {
		t.Errorf("parts %v, error %v", c.managed, err)
	}
	if calls, err := os.ReadFile(filepath.Join(filepath.Dir(c.path), "listed")); string(calls) != "x\n" {
		t.Errorf("the calls of `network ls`: %q, %v", calls, err)
	}
}

// TestUpReportsBadFileWithoutAgent checks that `up` reports an invalid compose file without waiting for the agent.
func TestUpReportsBadFileWithoutAgent(t *testing.T) {
	c, stderr := upWith(t, "echo bad file >&2; exit 15", func(ctx context.Context) (*client.Client, error) {
		<-ctx.Done()
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Error("the command has waited for the agent")
		}
		return nil, ctx.Err()
	})
	_, err := c.loadAndConnect(t.Context())
	if status, ok := errors.AsType[engine.ExitStatus](err); !ok || status.Exit() != 15 || stderr.String() != "bad file\n" {
		t.Errorf("error %v, standard error %q", err, stderr)
	}
}
