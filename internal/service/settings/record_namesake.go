package settings

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/ipam"
)

// maxNamesakes is the maximum number of containers that a warning offers as targets.
const maxNamesakes = 4

// RecordWarnings returns a finding for each record whose target has namesakes. Its subject is the record's name. local
// lists the containers of the node self, and may be nil. If server is not empty, the fix says to type its command on
// that node.
func RecordWarnings(s *ipam.State, self ipam.NodeID, local *zone.Local, server string) (all []cause.Finding) {
	hasTarget := func(r zone.Record) bool { return r.Target != "" }
	if !slices.ContainsFunc(zone.RecordsOf(s), hasTarget) {
		return nil
	}
	var networks []string
	cluster, _ := s.Cluster() // A state with records has a cluster.
	for _, n := range cluster.Networks {
		networks = append(networks, n.Name)
	}
	for _, r := range zone.InventoryOf(s, self, local).AmbiguousRecords(networks) {
		all = append(all, namesakeFinding(r, server))
	}
	return all
}

// addWarnings sets the Warning of each record's setting to the first of the findings about that record.
func addWarnings(records []api.Setting, found []cause.Finding) {
	byKey := map[string]*api.CheckFinding{}
	for _, f := range slices.Backward(found) {
		name := strings.TrimSuffix(f.Subject, "."+strings.TrimSuffix(zone.Domain, "."))
		byKey[api.SettingName+name] = new(apifinding.ForReport(f))
	}
	for i := range records {
		records[i].Warning = byKey[records[i].Key]
	}
}

func namesakeFinding(r zone.AmbiguousRecord, server string) cause.Finding {
	var containers, fixes []string
	for _, n := range r.Namesakes[:min(len(r.Namesakes), maxNamesakes)] {
		name, preparation := uniqueName(n)
		fix := fmt.Sprintf("for %s, %stype `stellar dns set %s %s`", n, preparation, shellescape.Quote(r.Name), shellescape.Quote(r.TargetFor(name)))
		if server != "" {
			fix += " on node " + server
		}
		containers, fixes = append(containers, n.String()), append(fixes, fix)
	}
	if more := len(r.Namesakes) - maxNamesakes; more > 0 {
		containers = append(containers, fmt.Sprintf("%d more", more))
	}
	return cause.Finding{
		Severity: cause.Warning, Code: cause.NameShared, Subject: r.Name, Mend: strings.Join(fixes, "; or "),
		Message: fmt.Sprintf("the record %s can lead to any of the unrelated containers that are called %s in network %s: %s",
			r.Name, r.Target, r.Network, strings.Join(containers, ", ")),
	}
}

// uniqueName returns a name that leads only to n. If n has none yet, preparation says how to give it that name.
func uniqueName(n zone.Namesake) (name, preparation string) {
	if n.UniqueName != "" {
		return n.UniqueName, ""
	}
	name = strings.ToLower(n.Container + "-" + n.Node)
	if n.Namespace != external.Namespace {
		return name, "recreate it with the label stellar.io/aliases=" + name + ", and "
	}
	name = strings.NewReplacer(".", "-", "_", "-").Replace(name) // An external service's name is one label of a host name.
	return name, "repeat its `stellar service add` there with the name " + name + ", and "
}
