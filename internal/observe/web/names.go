package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/internal/network/dns/zone"
)

// answered is a value of zone.Entry.State. It means that the entry appears in DNS answers.
const answered = "answered"

// nameKinds maps zone.Entry.Source to the term that the page displays.
var nameKinds = map[string]string{"host": "container", "service": "service", "record": "record", "machine": "node"}

// nameRow groups the DNS entries that have the same name and kind.
type nameRow struct {
	Name     string       `json:"name"`  // the fully qualified name
	Short    string       `json:"short"` // the name without network and domain
	Kind     string       `json:"kind"`
	Shared   bool         `json:"shared"`
	Entries  []zone.Entry `json:"entries"` // up to maxListed entries, beginning with any that DNS withholds
	Count    int          `json:"count"`
	Replicas int          `json:"replicas"` // the number of containers with this name
	Answered int          `json:"answered"` // the number of replicas that DNS answers include

	all []zone.Entry
}

var domainSuffix = "." + strings.TrimSuffix(zone.Domain, ".")

// bareName extracts NAME from NAME.NETWORK.stellar.internal. NAME may contain dots.
func bareName(full string) string {
	name, _, _ := strings.CutLast(strings.TrimSuffix(full, domainSuffix), ".")
	return name
}

func listNames(ctx context.Context, src Source) ([]nameRow, error) {
	entries, err := src.Names(ctx)
	if err != nil {
		return nil, err
	}
	nameContainers(entries)
	type key struct{ name, source string }
	var rows []nameRow
	index := map[key]int{}
	for _, e := range entries {
		i, ok := index[key{e.Name, e.Source}]
		if !ok {
			i, index[key{e.Name, e.Source}] = len(rows), len(rows)
			row := nameRow{Name: e.Name, Kind: cmp.Or(nameKinds[e.Source], e.Source)}
			row.Short = strings.TrimSuffix(e.Name, domainSuffix)
			if e.Container != "" {
				row.Short = bareName(e.Name)
			}
			rows = append(rows, row)
		}
		rows[i].add(e)
	}
	for i := range rows {
		r := &rows[i]
		slices.SortFunc(r.all, func(a, b zone.Entry) int {
			return cmp.Or(trueFirst(a.State != answered, b.State != answered), natural(a.Container, b.Container),
				natural(a.Node, b.Node), strings.Compare(a.Type, b.Type), natural(a.Value, b.Value))
		})
		r.Entries, r.Count = r.all[:min(len(r.all), maxListed)], len(r.all)
	}
	return rows, nil
}

func (r *nameRow) add(e zone.Entry) {
	r.all, r.Shared = append(r.all, e), r.Shared || e.Shared
	if e.Container != "" && e.Type == "A" && e.State != zone.StateHidden {
		r.Replicas++
		if e.State == answered {
			r.Answered++
		}
	}
}

// nameContainers replaces NAMESPACE/ID in each entry with a readable name. It uses the ID if the user chose it, and
// otherwise the container's longest DNS name.
func nameContainers(entries []zone.Entry) {
	names := map[string]string{}
	for _, e := range entries {
		if name := bareName(e.Name); e.Source == "host" && len(name) > len(names[e.Container]) {
			names[e.Container] = name
		}
	}
	for i, e := range entries {
		id := e.Container[strings.IndexByte(e.Container, '/')+1:]
		if short := shortID(id); short != id {
			id = cmp.Or(names[e.Container], short)
		}
		entries[i].Container = id
	}
}

// names returns one row per DNS name. If the query has a "name" parameter, it returns one row for each entry of that
// name instead.
func (s *Server) names(ctx context.Context, query url.Values) (page[nameRow], error) {
	rows, err := s.views.names.get(ctx)
	if err != nil {
		return page[nameRow]{}, err
	}
	if name := query.Get("name"); name != "" {
		var split []nameRow
		for _, r := range rows {
			for i := 0; r.Name == name && i < len(r.all); i++ {
				one := r.all[i : i+1]
				split = append(split, nameRow{Name: r.Name, Short: r.Short, Kind: r.Kind, Entries: one, Count: 1, all: one})
			}
		}
		rows = split
	}
	return nameListing.of(rows, query)
}

// kindOrder puts the names that users chose before the names that Stellar adds.
var kindOrder = map[string]int{"service": 0, "record": 1, "container": 2, "node": 3}

var nameListing = listing[nameRow]{
	text: func(r nameRow) []string {
		noun := "container"
		if r.Kind == "service" {
			noun = "replica"
		}
		text := []string{r.Name, r.Kind, tagText(r.Replicas > 0, fmt.Sprintf("%d of %d %ss", r.Answered, r.Replicas, noun)), tagText(r.Shared, "shared")}
		for _, e := range r.all {
			text = append(text, e.Value, tagText(e.Type == "CNAME", e.Type), tagText(e.Node != "", "on "+e.Node), e.Container, e.State)
		}
		return text
	},
	state: func(r nameRow) string { return r.Kind },
	first: "kind",
	less: map[string]func(a, b nameRow) int{
		"kind": func(a, b nameRow) int {
			return cmp.Or(cmp.Compare(kindOrder[a.Kind], kindOrder[b.Kind]), natural(a.Name, b.Name))
		},
		"name": func(a, b nameRow) int { return natural(a.Name, b.Name) },
	},
}
