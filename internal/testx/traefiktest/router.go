package traefiktest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// APIAddress is where a Traefik with the setting api.insecure serves its API.
const APIAddress = "127.0.0.1:8080"

// Router is a router at one of its entry points, as Traefik's API reports it.
type Router struct {
	Name, Rule string
	EntryPoint string
	Protocol   string // the entry point's protocol: tcp or udp
	Port       int
}

// Routers returns the routers in Traefik's API, whose paths the function get requests. It leaves out Stellar's guards,
// and the routers that have lost a conflict and match no request.
func Routers(get func(path string) (string, error)) (routers []Router, err error) {
	var entryPoints []struct{ Name, Address string }
	if err := decode(get, "/api/entrypoints", &entryPoints); err != nil {
		return nil, err
	}
	for _, kind := range []string{"http", "tcp", "udp"} {
		var reported []struct {
			Name, Rule string
			Using      []string
		}
		if err := decode(get, "/api/"+kind+"/routers?per_page=10000", &reported); err != nil {
			return nil, err
		}
		for _, e := range entryPoints {
			address, protocol, _ := strings.Cut(e.Address, "/")
			at, err := net.ResolveTCPAddr("tcp", address)
			if err != nil {
				return nil, err
			}
			for _, r := range reported {
				servesNothing := strings.Contains(r.Name, "stellar-guard-") || r.Rule == "ClientIP(`255.255.255.255`)"
				if slices.Contains(r.Using, e.Name) && !servesNothing {
					routers = append(routers, Router{Name: r.Name, Rule: r.Rule, EntryPoint: e.Name, Protocol: cmp.Or(protocol, "tcp"), Port: at.Port})
				}
			}
		}
	}
	return routers, nil
}

func decode[T any](get func(path string) (string, error), path string, result *T) error {
	text, err := get(path)
	if err := errors.Join(err, json.Unmarshal([]byte(text), result)); err != nil {
		return fmt.Errorf("read %s of Traefik: %w", path, err)
	}
	return nil
}

var leadingHost = regexp.MustCompile("^Host\\([`\"]([^`\"]*)")

// IsIn reports whether the routes include the router. If the router's rule begins with a host name, the route must have
// that host name.
func (r Router) IsIn(routes []api.ProxyRoute) bool {
	name, host := strings.TrimSuffix(r.Name, "@docker"), leadingHost.FindStringSubmatch(r.Rule)
	return slices.ContainsFunc(routes, func(route api.ProxyRoute) bool {
		// Traefik copies a router for each entry point that has settings of its own.
		hasName := name == route.Router || name == r.EntryPoint+"-"+route.Router
		return hasName && (host == nil || strings.EqualFold(host[1], route.Host))
	})
}
