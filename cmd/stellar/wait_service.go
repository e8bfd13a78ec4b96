package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/inventory"
)

const (
	// reasonInterval is the time between two listings of the services while DNS shows that the wait cannot end.
	reasonInterval = time.Second
	// listTimeout limits one listing. The agent then takes the replicas of slow nodes from the replicated state.
	listTimeout = 2 * time.Second
)

// serviceWait is one run of `stellar wait service`.
type serviceWait struct {
	replicas int
	name     string // in lower case

	agent   *client.Client
	names   *control.Client
	listed  time.Time // when the services were last listed
	pending error     // the notYet of that listing
}

func (a *app) waitServiceCommand() *cobra.Command {
	w := &serviceWait{}
	cmd := &cobra.Command{
		Use: "service NAME", Short: "Wait until a service has ready replicas", Args: cobra.ExactArgs(1),
		ValidArgsFunction: a.completeServices,
		Long: "Waits until enough replicas are ready, and this node's DNS server answers with them. The service\n" +
			"need not exist yet. A long wait prints what is missing on standard error.\n\n" +
			"NAME is the value of the label stellar.io/service, a compose service, or an external service.\n" +
			"If several services have that name, it means the one with a replica on this node. To choose\n" +
			"another, write PROJECT/SERVICE or NAMESPACE/NAME.",
		Example: "  stellar wait service db\n  stellar wait service etcd --replicas 3 --timeout 2m",
	}
	cmd.Flags().IntVar(&w.replicas, "replicas", 1, "number of ready replicas to wait for")
	return a.callAt(stageNone, cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) (err error) {
		w.name, w.agent = strings.ToLower(args[0]), cl
		if err := w.validate(); err != nil {
			return err
		}
		if w.names, err = a.names(); err != nil {
			return err
		}
		defer w.names.Close()
		defer a.progress().Clear()
		err = a.poll(ctx, "the service "+w.name+" is not ready", func(ctx context.Context) error {
			err := w.check(ctx)
			if errors.As(err, new(notYet)) {
				a.progress().Set("waiting for the service " + w.name + ": " + err.Error())
			}
			return err
		})
		if timeout, ok := errors.AsType[*api.Error](err); ok && timeout.Code == api.CodeTimeout {
			return timeout.WithHint("`stellar service ls -o wide` shows each replica")
		}
		return err
	})
}

func (w *serviceWait) validate() error {
	if w.replicas < 1 {
		return api.Errorf(api.CodeInvalid, "invalid --replicas %d: must be at least 1", w.replicas)
	}
	if !zone.ValidName(w.dnsName()) {
		return api.Errorf(api.CodeInvalid, "invalid service name %q", w.name).WithHint("`stellar service ls` lists the services")
	}
	return nil
}

// dnsName returns the typed name without its project or namespace.
func (w *serviceWait) dnsName() string { return w.name[strings.IndexByte(w.name, '/')+1:] }

// check is the wait's condition. A listing asks all nodes, so check repeats it often only if DNS has enough addresses.
func (w *serviceWait) check(ctx context.Context) error {
	answered, dnsErr := w.answeredAddresses(ctx)
	if len(answered) < w.replicas && time.Since(w.listed) < reasonInterval {
		return w.pending
	}
	services, err := w.list(ctx)
	if err != nil {
		return err
	}
	if dnsErr != nil {
		return notYet{"the DNS server of this node is disabled or does not answer: " + dnsErr.Error()}
	}
	w.listed, w.pending = time.Now(), w.evaluate(services, answered)
	return w.pending
}

// answeredAddresses returns the IPv4 addresses that this node's DNS server gives for the name, in any network.
func (w *serviceWait) answeredAddresses(ctx context.Context) (addresses []string, err error) {
	entries, err := w.names.Entries(ctx)
	for _, e := range entries {
		name, _, _ := strings.CutLast(strings.TrimSuffix(e.Name+".", "."+zone.Domain), ".")
		if name == w.dnsName() && e.Type == "A" && e.IsAnswered() {
			addresses = append(addresses, e.Value)
		}
	}
	return addresses, err
}

// list returns the services that the typed name may mean.
func (w *serviceWait) list(ctx context.Context) ([]inventory.Service, error) {
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	list, err := w.agent.Services(listing, "")
	if err != nil && listing.Err() != nil && ctx.Err() == nil {
		return nil, notYet{"the agent has not listed the services within " + listTimeout.String()}
	}
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(list.Items, func(s api.ServiceInstance) bool { return s.Readiness == "" }) {
		return nil, notYet{"the agent is of an earlier release, which does not report readiness"}
	}
	placements, err := w.agent.Placements(ctx)
	return inventory.Find(w.name, list, placements), err
}

// evaluate returns nil if the service has enough ready replicas among the answered addresses.
func (w *serviceWait) evaluate(services []inventory.Service, answered []string) error {
	if len(services) == 0 {
		return notYet{"no node has a replica of it"}
	}
	if len(services) > 1 {
		var found []string
		for _, s := range services {
			found = append(found, s.FullName()+" on "+s.Replicas[0].Node)
		}
		return api.Errorf(api.CodeConflict, "%q is ambiguous: it matches the services %s", w.name, strings.Join(found, ", ")).
			WithHint("give one of these names, or wait on the service's own node")
	}
	s := services[0]
	var count int
	var missing []string
	for _, r := range s.Replicas {
		switch {
		case !r.Readiness.Serves():
		case slices.Contains(answered, r.Address.String()):
			count++
		case r.Address.IsValid():
			missing = append(missing, fmt.Sprintf("%s on %s is %s, but this node's DNS server does not return its address", r.Name, r.Node, r.Readiness))
		default:
			missing = append(missing, fmt.Sprintf("%s on %s runs outside Stellar's networks", r.Name, r.Node))
		}
	}
	if count >= w.replicas {
		return nil
	}
	reasons := []string{fmt.Sprintf("%d of %d replicas are ready", count, w.replicas)}
	if why := s.WhyNotReady(); why != "" {
		reasons = append(reasons, why)
	}
	return notYet{strings.Join(append(reasons, missing...), "; ")}
}

// completeServices offers the names of all services as the first argument.
func (a *app) completeServices(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	replicas := func(cl *client.Client, ctx context.Context) ([]api.ServiceInstance, error) {
		list, err := cl.Services(ctx, "")
		return inventory.Replicas(list), err
	}
	names, directive := complete(a, cmd, replicas, api.ServiceInstance.ServiceName)
	return slices.Compact(slices.Sorted(slices.Values(names))), directive
}
