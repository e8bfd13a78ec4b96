//go:build release

package integration

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestShortLived: 40 programs at once that end at once leave nothing behind.
func TestShortLived(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			id := fmt.Sprintf("true%d", i)
			if out, err := n.containerd.Output(testx.Run{ID: id, Labels: networked(), Args: []string{"/bin/true"}}); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	wg.Wait()
	n.eventually("nothing is left", func() error {
		if es := n.endpoints(); len(es) > 0 {
			return fmt.Errorf("%d endpoints, such as %v", len(es), es)
		}
		if links := n.host.Run(t, "sh", "-c", "ip -o link show type veth 2>/dev/null | grep -c alias || true"); strings.TrimSpace(links) != "0" {
			return fmt.Errorf("%s links", links)
		}
		return nil
	})
	n.checked()
}
