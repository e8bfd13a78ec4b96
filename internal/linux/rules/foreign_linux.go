package rules

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
)

// TableName identifies a table of any program, with the family spelled as in nft(8).
type TableName struct{ Family, Name string }

// DNATTables returns all tables that have a destination NAT chain for the IP version f, including Stellar's own tables.
func (k *Keeper) DNATTables(f Family) (tables []TableName, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	err = k.exchange(func(c *lastingConn) error {
		chains, err := c.ListChains()
		for _, ch := range chains {
			t := TableName{familyNames[ch.Table.Family], ch.Table.Name}
			beforeRouting := ch.Hooknum != nil && (*ch.Hooknum == Prerouting || *ch.Hooknum == Output)
			dnat := ch.Type == NAT && beforeRouting
			coversFamily := ch.Table.Family == f || ch.Table.Family == INet
			if dnat && coversFamily && !slices.Contains(tables, t) {
				tables = append(tables, t)
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list chains: %w", err)
	}
	return tables, nil
}

// DeleteRule deletes one rule from another program's table. The handle comes from Outline.
func (k *Keeper) DeleteRule(family Family, table, chain string, handle uint64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	err := k.exchange(func(c *lastingConn) error {
		rule := &nftables.Rule{Table: &nftables.Table{Family: family, Name: table}, Chain: &nftables.Chain{Name: chain}, Handle: handle}
		if err := c.DelRule(rule); err != nil {
			return err
		}
		return c.Flush()
	})
	if err != nil {
		return fmt.Errorf("delete rule %d from chain %s of table %s: %w", handle, chain, table, err)
	}
	return nil
}
