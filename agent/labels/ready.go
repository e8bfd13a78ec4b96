package labels

import (
	"net/url"
	"strconv"
	"strings"
)

// setReady parses the value of stellar.io/ready, which is tcp:PORT or http:PORT/PATH. The path defaults to "/".
func (w *Wish) setReady(value string) *RejectError {
	kind, digits, _ := strings.Cut(value, ":")
	path := ""
	if kind == "http" {
		digits, path, _ = strings.Cut(digits, "/")
		path = "/" + path
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	isKnownKind := kind == "tcp" || kind == "http"
	if !isKnownKind || err != nil || port == 0 {
		return Reject("label", "%s=%q is not tcp:PORT or http:PORT/PATH", Ready, Printable(value))
	}
	if path != "" && !validRequestPath(path) {
		return Reject("label", "%s=%q has an invalid path; percent-encode special characters, such as %%20 for a space", Ready, Printable(value))
	}
	w.Ready, w.ReadyPath = uint16(port), path
	return nil
}

// validRequestPath reports whether a path, which may have a query, can stand unchanged in an HTTP request line.
func validRequestPath(path string) bool {
	needsEncoding := func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }
	_, err := url.ParseRequestURI(path)
	return err == nil && !strings.ContainsFunc(path, needsEncoding)
}
