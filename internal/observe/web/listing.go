package web

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
)

const (
	defaultLimit = 50
	maxLimit     = 500
)

// query is what a table of the page asks for.
type query struct {
	terms         []string // all of them, in lower case, must occur in a row
	state, node   string   // exactly; empty: any
	network       string   // exactly; empty: any
	sort          string   // name of a column; empty: the first of the table
	descending    bool
	offset, limit int
}

func parseQuery(v url.Values) (query, error) {
	q := query{
		terms: strings.Fields(strings.ToLower(v.Get("q"))), state: v.Get("state"), node: v.Get("node"), network: v.Get("network"),
		sort: v.Get("sort"), descending: v.Get("order") == "desc", limit: defaultLimit,
	}
	for name, to := range map[string]*int{"offset": &q.offset, "limit": &q.limit} {
		s := v.Get(name)
		if s == "" {
			continue
		}
		n, err := strconv.Atoi(s)
		if err != nil || n < 0 || n > 1<<30 {
			return q, api.Errorf(api.CodeInvalid, "%s %.20q is not a number", name, s)
		}
		*to = n
	}
	q.limit = min(max(q.limit, 1), maxLimit)
	return q, nil
}

// listing says how rows of T are searched and sorted.
type listing[T any] struct {
	text func(T) []string // what a search looks into: at least the words that the page shows in the row
	// state, node and network are what the filters compare; nil: the rows have none.
	state, node, network func(T) string
	omit                 func(T) bool                // rows of the view that the table lacks; nil: none
	less                 map[string]func(a, b T) int // by name of a column
	first                string                      // the column that decides in the end; it has to be in less
}

// page is a part of a table.
type page[T any] struct {
	Items   []T            `json:"items"`
	Offset  int            `json:"offset"`
	Matched int            `json:"matched"` // rows that the search has left
	Total   int            `json:"total"`
	States  map[string]int `json:"states"` // rows that match but for their state
}

// of returns the page of rows that the query asks for. An offset past the end becomes that
// of the last page. rows are not changed.
func (l listing[T]) of(rows []T, values url.Values) (page[T], error) {
	q, err := parseQuery(values)
	if err != nil {
		return page[T]{}, err
	}
	p := page[T]{Items: []T{}, Total: len(rows), States: map[string]int{}}
	by, ok := l.less[cmp.Or(q.sort, l.first)]
	if !ok {
		return p, api.Errorf(api.CodeInvalid, "no column %.40q to sort by", q.sort)
	}
	var matched []int // indexes, for rows are too large to move about
	for i, row := range rows {
		if l.omit != nil && l.omit(row) {
			p.Total--
			continue
		}
		if !passes(l.node, row, q.node) || !passes(l.network, row, q.network) || !l.matches(row, q.terms) {
			continue
		}
		if l.state != nil {
			p.States[l.state(row)]++
		}
		if passes(l.state, row, q.state) {
			matched = append(matched, i)
		}
	}
	slices.SortFunc(matched, func(i, j int) int {
		c := by(rows[i], rows[j])
		if c == 0 {
			return cmp.Or(l.less[l.first](rows[i], rows[j]), i-j)
		}
		if q.descending {
			return -c
		}
		return c
	})
	p.Matched = len(matched)
	p.Offset = q.offset
	if p.Offset >= p.Matched {
		p.Offset = max(0, (p.Matched-1)/q.limit*q.limit)
	}
	for _, i := range matched[p.Offset:min(p.Offset+q.limit, p.Matched)] {
		p.Items = append(p.Items, rows[i])
	}
	return p, nil
}

// passes reports whether a field of row has the wanted value. An empty one matches all rows.
func passes[T any](field func(T) string, row T, want string) bool {
	return want == "" || field != nil && field(row) == want
}

func (l listing[T]) matches(row T, terms []string) bool {
	if len(terms) == 0 {
		return true
	}
	text := l.text(row)
	for _, term := range terms {
		if !slices.ContainsFunc(text, func(s string) bool { return containsFold(s, term) }) {
			return false
		}
	}
	return true
}

// containsFold is strings.Contains of s in lower case, without making that: rows are
// many, and names are ASCII but for rare ones.
func containsFold(s, lower string) bool {
	n := len(lower)
	for i := 0; i+n <= len(s); i++ {
		if strings.EqualFold(s[i:i+n], lower) {
			return true
		}
	}
	return false
}

// byKey compares rows by a text or a number of theirs.
func byKey[T any, K cmp.Ordered](key func(T) K) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(key(a), key(b)) }
}

// trueFirst orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
