package labels

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestDockerNames(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("ab", 32)
	type names struct {
		Hostname, Service, Project string
		Names                      []string
	}
	for _, tt := range []struct {
		name        string
		docker      dockerstate.Container
		hostname    string
		netNS       events.NetNSKind
		annotations map[string]string
		want        names
	}{
		{"default host name", dockerstate.Container{Name: "happy_turing"}, id[:12], events.NetNSNew, nil, names{Hostname: "happy_turing", Names: []string{"happy_turing"}}},
		{
			"compose", dockerstate.Container{Name: "shop-db-1", Domainname: "example.test", Service: "db", Project: "shop"}, "sql", events.NetNSNew, nil,
			names{"shop-db-1", "db", "shop", []string{"shop-db-1", "sql", "sql.example.test"}},
		},
		{
			"annotations come first", dockerstate.Container{Name: "shop-db-1", Service: "db"}, id[:12], events.NetNSNew, map[string]string{Hostname: "main", Service: "sql"},
			names{Hostname: "main", Service: "sql", Names: []string{"main", "shop-db-1"}},
		},
		{"another's host name", dockerstate.Container{Name: "sidecar"}, "web", events.NetNSPath, nil, names{Hostname: "sidecar", Names: []string{"sidecar"}}},
		{"no DNS name", dockerstate.Container{Name: "web.."}, id[:12], events.NetNSNew, nil, names{}},
	} {
		c := events.Container{
			Key: events.Key{Namespace: "moby", ID: id}, Docker: &tt.docker, Hostname: tt.hostname, NetNS: tt.netNS,
			Annotations: map[string]string{Network: "true"},
		}
		maps.Copy(c.Annotations, tt.annotations)
		w, err := Parse(&c, Trust{}, []string{"default"})
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if d := cmp.Diff(tt.want, names{w.Hostname, w.Service, w.Project, w.Names}); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, d)
		}
	}
}

func TestDockerLabels(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	for _, tt := range []struct {
		name                       string
		labels, image, annotations m
		want                       string // network and host name, or the code of the rejection
	}{
		{"the user's", m{Network: "true", Hostname: "web"}, m{}, nil, "default web"},
		{"the image's name", m{Network: "true", Hostname: "db"}, m{Hostname: "db"}, nil, "default own"},
		{"the image's name, beside an annotation", m{Hostname: "db"}, m{Hostname: "db"}, m{Network: "true"}, "default own"},
		{"the image's network", m{Network: "true"}, m{Network: "true"}, nil, "image-label"},
		{"an unreadable image", m{Network: "true"}, nil, nil, "image-unreadable"},
	} {
		c := events.Container{
			Key: events.Key{Namespace: "moby", ID: "id"}, Docker: &dockerstate.Container{Name: "own"},
			Labels: tt.labels, HasImage: true, ImageKnown: tt.image != nil, ImageLabels: tt.image, Annotations: tt.annotations,
		}
		got := ""
		w, err := Parse(&c, Trust{}, []string{"default"})
		if rejected, ok := errors.AsType[*RejectError](err); ok {
			got = rejected.Code
		} else if w != nil {
			got = w.Network + " " + w.Hostname
		}
		if got != tt.want {
			t.Errorf("%s: got %q (%v), want %q", tt.name, got, err, tt.want)
		}
	}
}
