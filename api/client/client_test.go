package client

import (
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

func TestSocketIsNotCompressed(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan string, 1)
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		accepted <- r.Header.Get("Accept-Encoding")
	})}}
	agent.Start()
	defer agent.Close()
	c, err := New("unix://" + socket)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = c.Version(t.Context()) // Version may fail: the test checks only the request's header.
	if got := <-accepted; got != "identity" {
		t.Errorf("the client accepts the encoding %q", got)
	}
}
