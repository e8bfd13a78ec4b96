package bootstrap

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"

	"stellar.io/stellar/internal/cluster/candidates"
)

// List is the configuration's list of control nodes. Each address of a listed name is a machine of its own.
type List struct {
	Entries []string // as HOST:PORT
	// Resolve returns the address of each machine that an entry stands for. Its errors are fit for Answer.Err.
	Resolve func(ctx context.Context, entry string) ([]string, error)
	Ask     Ask
}

// survey asks all listed machines for their state.
func (l List) survey(ctx context.Context) []Answer {
	return l.visit(ctx, func(address string) Answer { return l.Ask(ctx, address, Request{}) })
}

// visit calls ask for all listed machines at once, and returns the answers in the order of the list. An entry that does
// not resolve has one answer with an error.
func (l List) visit(ctx context.Context, ask func(address string) Answer) []Answer {
	byEntry := make([][]Answer, len(l.Entries))
	var entries sync.WaitGroup
	for i, entry := range l.Entries {
		entries.Go(func() { byEntry[i] = l.visitEntry(ctx, entry, ask) })
	}
	entries.Wait()
	return slices.Concat(byEntry...)
}

func (l List) visitEntry(ctx context.Context, entry string, ask func(address string) Answer) []Answer {
	addresses, err := l.Resolve(ctx, entry)
	if err != nil {
		return []Answer{{Entry: entry, Address: entry, Err: err}}
	}
	answers := make([]Answer, len(addresses))
	var machines sync.WaitGroup
	for i, address := range addresses {
		machines.Go(func() {
			answers[i] = ask(address)
			answers[i].Entry, answers[i].Address = entry, address
		})
	}
	machines.Wait()
	return answers
}

// answersOf returns the answers of the machines that an entry stands for.
func answersOf(entry string, answers []Answer) []Answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.Entry != entry })
}

// missingNamesakes returns the failed answers of the entries whose host name is the given node name. Domains are ignored.
func missingNamesakes(name string, answers []Answer) (missing []Answer) {
	for _, a := range answers {
		host, _, _ := net.SplitHostPort(a.Entry) // The configuration is validated.
		if a.Err != nil && candidates.IsName(a.Entry) && strings.EqualFold(firstLabel(host), firstLabel(name)) {
			missing = append(missing, a)
		}
	}
	return missing
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(name, ".")
	return label
}
