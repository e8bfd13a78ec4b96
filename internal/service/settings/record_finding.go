package settings

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/ipam"
)

// maxRecordNotes is the maximum length of RecordReport.Notes.
const maxRecordNotes = 10

// RecordReport describes the DNS records that need the operator's attention.
type RecordReport struct {
	// Warnings have the record's name as their subject.
	Warnings []cause.Finding
	// Notes describe the records whose target does not run. They are no findings, because a stopped target is no fault.
	Notes []string
}

// recordEvaluator builds a RecordReport.
type recordEvaluator struct {
	RecordReport
	state   *ipam.State
	owners  zone.Owners
	targets *zone.Targets
	server  string // the node on which to type a fix; empty for this one
}

// EvaluateRecords inspects all records of the state. peers tells which machines are dead. If server is not empty, each fix
// says to type its command on that node.
func EvaluateRecords(s *ipam.State, peers monitor.Snapshot, server string) RecordReport {
	e := recordEvaluator{state: s, owners: zone.OwnersOf(s), targets: zone.TargetsOf(s, peers), server: server}
	for name, value := range s.Names() {
		switch target := e.targets.Find(value); {
		case s.Overrides(name) && !zone.IsPublic(s, name):
			e.suspendedOverride(name)
		case target == nil:
		case s.RecordPin(name).Owner == (ipam.NameOwner{}):
			e.unpinned(name, target)
		default:
			e.pinned(name, target)
		}
	}
	e.Notes = e.Notes[:min(len(e.Notes), maxRecordNotes)]
	return e.RecordReport
}

// suspendedOverride warns of an override that a network has suspended, because its clients get the public address again.
// A record of the form NAME.NETWORK gets no warning: it was probably set for that network in advance.
func (e *recordEvaluator) suspendedOverride(name string) {
	if strings.Count(name, ".") == 1 {
		return
	}
	const suspended = "clients get the public address of %s in place of its record, because names that end with .%s now belong to the network %[2]s"
	e.warn(cause.NameShadowed, name, fmt.Sprintf(suspended, name, zone.LastLabel(name)), "give the network another name, or "+removal(name))
}

func (e *recordEvaluator) unpinned(name string, target *zone.Target) {
	if len(target.Running) == 0 && len(target.RecordKeys) == 0 && e.state.Overrides(name) {
		const missing = "%s has no address for containers and laptops, because no running container has the name %s; start that container, or %s"
		e.Notes = append(e.Notes, fmt.Sprintf(missing, name, e.state.Setting(ipam.SettingName+name), removal(name)))
	}
	// Without a network, the target may mean another owner in each network, and no client can confuse those.
	network := target.AmbiguousIn(e.owners)
	if network == "" {
		return
	}
	all := e.owners.Select(target.Running, "")
	fix := e.pinFixes(name, all)
	if !e.state.MembersHaveLevel(ipam.RecordPinLevel) {
		fix = "upgrade Stellar on all nodes; then, " + fix
	}
	const ambiguous = "the record %s is not pinned, because unrelated targets are called %s in network %s: %s"
	e.warn(cause.NameShared, name, fmt.Sprintf(ambiguous, name, target.Name, network, listOwners(all)), fix)
}

func (e *recordEvaluator) pinned(name string, target *zone.Target) {
	pin := e.state.RecordPin(name)
	if !pin.Void && e.owners.HostsOf(pin.Owner, target.Running) != nil {
		return
	}
	message := fmt.Sprintf("the record %s has no address, because it is pinned to %s, which does not run", name, pin.Owner)
	restart := "start that target; or "
	if pin.Void {
		message, restart = fmt.Sprintf("the record %s has no address, because it is pinned to %s, which has been removed", name, pin.Owner), ""
	} else if slices.ContainsFunc(e.owners.HostsOf(pin.Owner, target.Stopped), e.targets.IsDead) {
		message, restart = fmt.Sprintf("the record %s is pinned to %s, whose machine is dead", name, pin.Owner), "start that machine; or "
	}
	if others := e.owners.Select(target.Running, ""); others != nil {
		e.warn(cause.RecordTargetGone, name, message, restart+e.pinFixes(name, others))
		return
	}
	fix := fmt.Sprintf("%sstart another target called %s, and then type %s; or %s", restart, target.Name, e.setCommand(name, ""), removal(name))
	if pin.Void {
		e.warn(cause.RecordTargetGone, name, message, fix)
	} else {
		e.Notes = append(e.Notes, message+"; "+fix)
	}
}

func (e *recordEvaluator) warn(code, name, message, fix string) {
	e.Warnings = append(e.Warnings, cause.Finding{Severity: cause.Warning, Code: code, Subject: name, Message: message, Mend: fix})
}

// pinFixes offers, for each owner, the command that pins a record to it.
func (e *recordEvaluator) pinFixes(name string, all []zone.Choice) string {
	var fixes []string
	for _, c := range all[:min(len(all), zone.MaxChoices)] {
		fixes = append(fixes, fmt.Sprintf("to pin the record to %s, type %s", c, e.setCommand(name, zone.PinFlag(c.Selector))))
	}
	return strings.Join(fixes, "; or ")
}

// setCommand returns the quoted `stellar dns set` that repeats a record without changing its kind.
func (e *recordEvaluator) setCommand(name, flags string) string {
	typed := name
	if zone.IsPublic(e.state, name) && !e.state.Overrides(name) {
		typed += "." + strings.TrimSuffix(zone.Domain, ".")
	}
	command := hint.Run(shellescape.QuoteCommand([]string{"stellar", "dns", "set", typed, e.state.Setting(ipam.SettingName + name)}) + flags)
	if e.server != "" {
		command = command.On("node " + e.server)
	}
	return command.Quoted()
}

func removal(name string) string {
	return "remove the record: stellar dns rm " + shellescape.Quote(name)
}

func listOwners(all []zone.Choice) string {
	var texts []string
	for _, c := range all[:min(len(all), zone.MaxChoices)] {
		texts = append(texts, c.String())
	}
	if more := len(all) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(texts, ", ")
}

// addWarnings sets the Warning of each record's setting to the finding about that record.
func addWarnings(records []api.Setting, found []cause.Finding) {
	byKey := map[string]*api.CheckFinding{}
	for _, f := range found {
		byKey[api.SettingName+f.Subject] = new(apifinding.ForReport(f))
	}
	for i := range records {
		records[i].Warning = byKey[records[i].Key]
	}
}
