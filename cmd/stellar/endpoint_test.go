package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

func TestNamesFirst(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	id := strings.Repeat("4fb0cd4e", 8)
	items := []api.Endpoint{{Container: id, Name: "web"}, {Container: "plain"}}
	if err := namesFirst(endpointList(time.Now(), false)).print(&app{output: formatTable}, &out, items); err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, strings.Fields(line)[:2]...)
	}
	if want := []string{"NAME", "CONTAINER", "web", id[:12], "plain", "plain"}; !slices.Equal(got, want) {
		t.Errorf("the first columns are %q, want %q", got, want)
	}
}

func TestSortByName(t *testing.T) {
	t.Parallel()
	items := []api.Endpoint{
		{Container: "1", Name: "web", Node: "server"},
		{Container: "2", Name: "web", Node: "home", Network: "front"},
		{Container: "2", Name: "web", Node: "home", Network: "back"},
		{Container: "3", Name: "app", Node: "server"},
		{Container: "plain"},
	}
	sortByName(items)
	var got []string
	for _, e := range items {
		got = append(got, e.Container+e.Network)
	}
	if want := []string{"3", "plain", "2front", "2back", "1"}; !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}
}
