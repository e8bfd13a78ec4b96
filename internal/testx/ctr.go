package testx

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// CtrPath returns the ctr of the same version. For the distribution's containerd, that is a name to look up in PATH.
func (c *Containerd) CtrPath() string { return c.binary("ctr") }

// Ctr runs the ctr of the same version and returns its standard output. The
// error holds what it wrote on standard error.
func (c *Containerd) Ctr(args ...string) (string, error) {
	return c.CtrContext(context.Background(), args...)
}

// CtrContext is Ctr with a context that can end the command.
func (c *Containerd) CtrContext(ctx context.Context, args ...string) (string, error) {
	return c.ctr(ctx, nil, args)
}

// ctr runs ctr, by another program if through names one.
func (c *Containerd) ctr(ctx context.Context, through, args []string) (string, error) {
	argv := slices.Concat(through, []string{c.binary("ctr"), "--address", c.Address}, args)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), "PATH="+c.searchPath())
	cmd.WaitDelay = time.Second
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("ctr %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}
