// Command httpsproxy is a plain web server that takes Traefik's place in a test's container. It listens at the ports 80
// and 443, with a self-signed certificate, and passes each request to one URL with the header X-Forwarded-For.
//
//	httpsproxy URL
package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "httpsproxy:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: httpsproxy URL")
	}
	target, err := url.Parse(args[0])
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", ":443")
	if err != nil {
		return err
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	secure := &httptest.Server{Listener: listener, Config: &http.Server{Handler: proxy}}
	secure.StartTLS()
	return http.ListenAndServe(":80", proxy)
}
