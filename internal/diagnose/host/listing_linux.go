package host

import (
	"context"
	"sync"
)

// sharedListing is one listing of the host's nftables ruleset, for all readers with the same context.
type sharedListing struct {
	begin sync.Once
	await func() ([]byte, error)
}

type sharedListingKey struct{}

// WithOneListing returns a context in which the snapshots of both families list the host's ruleset only once, and share
// the result. A ban list can make that listing take seconds. Use the context for one inspection, because it does not
// notice later changes of the rules.
func WithOneListing(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharedListingKey{}, &sharedListing{})
}

// startRulesetJSON starts to list the whole ruleset of a namespace, with the sets' elements. The caller must call await once.
func startRulesetJSON(ctx context.Context, ns int) (await func() ([]byte, error)) {
	list := func() func() ([]byte, error) { return start(ctx, ns, "nft", "-j", "list", "ruleset") }
	shared, isShared := ctx.Value(sharedListingKey{}).(*sharedListing)
	if !isShared || ns >= 0 {
		return list()
	}
	shared.begin.Do(func() { shared.await = sync.OnceValues(list()) })
	return shared.await
}
