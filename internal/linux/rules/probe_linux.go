package rules

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/feature"
)

// ErrRefused is returned when the kernel refuses a table. If a missing feature is the reason, the error is a
// feature.Missing instead.
var ErrRefused = errors.New("the kernel refuses the nftables table")

// IsRefusal reports whether the kernel has refused a transaction, which has then changed nothing.
func IsRefusal(err error) bool {
	_, missing := errors.AsType[feature.Missing](err)
	return missing || errors.Is(err, ErrRefused)
}

// Probe tests the wanted nftables features, and returns each feature that the kernel lacks or refuses. If a feature fails
// because it depends on a missing feature, only the missing feature is returned.
//
// The tests are dry runs, so they leave the ruleset unchanged. As a side effect, they may make the kernel load modules.
func (k *Keeper) Probe(wanted func(feature.Feature) bool) ([]feature.Missing, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.probe(slices.DeleteFunc(trials(), func(t trial) bool { return !wanted(t.feature) }))
}

// probe submits each trial's table to the kernel as a dry run, and returns the features that turn out to be missing.
// The caller holds k.mu.
func (k *Keeper) probe(trials []trial) (missing []feature.Missing, err error) {
	_, err = k.generation()
	if nftables, ok := errors.AsType[feature.Missing](err); ok {
		return []feature.Missing{nftables}, nil
	}
	if err != nil {
		return nil, err
	}
	tables := make([]Table, len(trials))
	for i, t := range trials {
		if tables[i], err = compileTable(t.table, t.table.Family, ula.Prefix{}); err != nil {
			return nil, err
		}
	}
	refusals, err := k.dryRun(tables)
	if err != nil {
		return nil, fmt.Errorf("try nftables rules: %w", err)
	}
	for i, refusal := range refusals {
		used := featuresOf(tables[i])
		explained := slices.ContainsFunc(missing, func(m feature.Missing) bool { return used[m.Feature] })
		if refusal != nil && !explained {
			missing = append(missing, feature.Missing{Feature: trials[i].feature, Err: refusal})
		}
	}
	return missing, nil
}

// explainRefusal replaces an ErrRefused by the missing feature that has caused it, if there is one. The kernel's own
// answer to a missing module is "no such file or directory". k.mu is held.
func (k *Keeper) explainRefusal(refusal error, drafts []draft) error {
	var tables []Table
	for _, d := range drafts {
		tables = append(tables, d.tables...)
	}
	used := featuresOf(tables...)
	missing, err := k.probe(slices.DeleteFunc(trials(), func(t trial) bool { return !used[t.feature] }))
	if err != nil || len(missing) == 0 {
		return refusal
	}
	return missing[0]
}

// lacksNFTables reports whether err means that the kernel does not support nftables. The error must come from a
// well-formed read request. Callers can treat such a kernel as having no tables.
func lacksNFTables(err error) bool {
	noNetfilterSocket, unknownSubsystem := errors.Is(err, unix.EPROTONOSUPPORT), errors.Is(err, unix.EINVAL)
	return noNetfilterSocket || unknownSubsystem
}
