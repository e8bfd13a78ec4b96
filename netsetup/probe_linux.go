package netsetup

import (
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/rules"
)

// ProbeBridgeFilter tries whether the kernel takes the rules without which no endpoint
// comes up in bridge mode, those of nftables' bridge family. It does so in a network
// namespace of its own, which is gone when it returns; nothing else is touched. Refused
// is the kernel's answer, nil where it takes them; err says that it could not be asked.
func ProbeBridgeFilter() (refused, err error) { return probe(bridgeTable()) }

func probe(t rules.Table) (refused, err error) {
	ns, err := nsx.New()
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	k := rules.New(int(ns.Fd()))
	defer k.Close()
	return k.Section(tablesName, nil, t.Family).Sync([]rules.Table{t}, nil), nil
}
