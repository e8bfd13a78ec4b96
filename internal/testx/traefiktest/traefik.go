// Package traefiktest runs the real Traefik for tests as its official image does, and compares the routers in Traefik's
// API with Stellar's list of routes. STELLAR_TRAEFIK_ROOT and STELLAR_TRAEFIK2_ROOT select other builds of Traefik 3 and 2.11.
//
// Start reading at traefik.go.
package traefiktest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// Program returns the path of Traefik 3. It skips the test if Traefik is missing.
func Program(t *testing.T) string { return testx.Unpacked(t, "traefik") + "/usr/bin/traefik" }

// ProgramV2 is Program for Traefik 2.11.
func ProgramV2(t *testing.T) string { return testx.Unpacked(t, "traefik2") + "/usr/bin/traefik" }

// Options say how Traefik starts.
type Options struct {
	Program     string   // empty for the result of Program
	Dir         string   // the working directory and the home
	Flags       []string // Without flags, Traefik gets DefaultCommand.
	Environment []string
}

// Traefik is a running Traefik.
type Traefik struct {
	PID int
	// Stop kills Traefik and waits for its exit. The end of the test calls Stop too.
	Stop func()

	client *http.Client
}

// Start runs Traefik in a network namespace. It does not wait until Traefik listens.
func Start(t *testing.T, ns *testx.NetNS, o Options) *Traefik {
	t.Helper()
	if o.Program == "" {
		o.Program = Program(t)
	}
	command := o.Flags
	if len(command) == 0 {
		command = []string{DefaultCommand}
	}
	cmd, start := ns.Command("sh", append([]string{"-c", entryPoint, "entrypoint.sh"}, command...)...)
	cmd.Dir, cmd.Env = o.Dir, append([]string{"HOME=" + o.Dir, "PATH=" + filepath.Dir(o.Program)}, o.Environment...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := start(); err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // Traefik may have exited already.
		_ = cmd.Wait()         // The error only reports the signal.
	})
	t.Cleanup(stop)
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = ns.Do(func() (err error) {
			conn, err = net.Dial(network, address)
			return err
		})
		return conn, err
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return &Traefik{PID: cmd.Process.Pid, Stop: stop, client: client}
}

// Visit requests a page at port 80. It returns the page's text, or else a text such as "status 404".
func (p *Traefik) Visit(host, path string) string {
	text, err := p.get("127.0.0.1:80", host, path)
	if err != nil {
		return err.Error()
	}
	return text
}

// API requests a path of Traefik's API, which the setting api.insecure must enable.
func (p *Traefik) API(path string) (string, error) { return p.get(APIAddress, "localhost", path) }

func (p *Traefik) get(address, host, path string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	response, err := p.client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }() // A failed Close loses no data, because the body is only read.
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d", response.StatusCode)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}
