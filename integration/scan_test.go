package integration

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/wait"
)

// TestScan: of all TCP ports of a node, another host of its network finds those open that
// somebody has published, and the agent's.
func TestScan(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	n.start("web", "publish", "8080:80, 127.0.0.1:5432:80")
	n.background(n.host, "nsenter", "-t", strconv.Itoa(n.pidOf("web")), "-n", "busybox", "httpd", "-f", "-p", "80")
	var mu sync.Mutex // guards open
	var open []int
	ports := make(chan int)
	var workers sync.WaitGroup
	for range 16 {
		workers.Go(func() {
			_ = n.outside.Do(func() error {
				for port := range ports {
					c, err := net.DialTimeout("tcp4", "192.0.2.1:"+strconv.Itoa(port), wait.Timeout)
					if err == nil {
						c.Close()
					}
					if !errors.Is(err, unix.ECONNREFUSED) {
						mu.Lock()
						open = append(open, port)
						mu.Unlock()
					}
				}
				return nil
			})
		})
	}
	for port := range 1 << 16 {
		if port > 0 {
			ports <- port
		}
	}
	close(ports)
	workers.Wait()
	slices.Sort(open)
	if want := []int{8080, 9640}; !slices.Equal(open, want) {
		t.Errorf("open ports: %v, want %v", open, want)
	}
}
