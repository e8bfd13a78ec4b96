package membership

import (
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/raftstore"
)

// Outcome gives an error of the store the code that callers of the API know.
func Outcome(err error) error {
	for _, c := range []struct {
		is   error
		code api.Code
		hint string
	}{
		{raftstore.ErrUnknownOutcome, api.CodeUnknownOutcome, "the request may have succeeded: check before you repeat it"},
		{raftstore.ErrNoLeader, api.CodeNoLeader, "`stellar check` names the cause and the fix"},
		{raftstore.ErrBusy, api.CodeNoLeader, "try again"},
		{raftstore.ErrNotStarted, api.CodeNoLeader, "try again"},
		{raftstore.ErrOldMember, api.CodeConflict, "upgrade Stellar on that node: `sudo apt install ./stellar_VERSION_amd64.deb`; if the node is permanently gone: `stellar node rm NAME --force --dead`"},
		{raftstore.ErrQuorum, api.CodeConflict, "`stellar raft peers` shows the voters"},
		{raftstore.ErrNotReady, api.CodeConflict, "`stellar raft peers` shows each control node's progress"},
		{raftstore.ErrNotMember, api.CodeNotFound, "`stellar raft peers` shows the members"},
	} {
		if errors.Is(err, c.is) {
			return &api.Error{Code: c.code, Hint: c.hint, Err: err}
		}
	}
	return err
}

// HintOf returns an error's hint as the end of a sentence.
func HintOf(err error) string {
	if fix := FixOf(err); fix != "" {
		return ": " + fix
	}
	return ""
}

// FixOf returns an error's hint, or "" if it has none.
func FixOf(err error) string {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Hint
	}
	return ""
}

// PortTakenHint is for a node-to-node port that cannot be opened.
func PortTakenHint(at netip.AddrPort) string {
	return fmt.Sprintf("%s names the program that has the port; to use another: %s",
		hint.AsRoot(fmt.Sprintf("ss -ltnp sport = :%d", at.Port())).Quoted(), hint.SetConfig("listen", netip.AddrPortFrom(at.Addr(), at.Port()+10).String()).Quoted())
}
