package check

import (
	"fmt"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// guard judges the rules that keep containers from speaking for others. What is missing lets packets pass that should
// not; an element that is missing stops all of one container's.
func (j *judgement) guard() {
	f := j.f
	if missing := f.Guard.Missing; len(missing) > 0 {
		j.error(cause.Guard, missing[0], "containers can spoof source addresses: the nftables source filter lacks "+strings.Join(missing, ", "), cause.FixRestart())
	}
	for _, e := range f.Guard.Dropped {
		who := e.Owner.Namespace + "/" + e.Owner.ID
		j.error(cause.Guard, who, fmt.Sprintf("everything that %s sends is dropped: the nftables set endpoints in table stellar lacks %s with %s", who, e.HostIfname, e.Addr), cause.FixRestart())
	}
}
