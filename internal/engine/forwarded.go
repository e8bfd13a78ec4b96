package engine

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// GainedPorts lists the forwarded ports that will newly lead to what a command adds. The command must name them before it
// changes anything.
type GainedPorts []api.PortForward

// PortsGainedBy asks the agent for the ports that will newly lead to the containers. If the agent cannot tell, it warns.
func PortsGainedBy(ctx context.Context, env *Env, cl *client.Client, planned []api.PlannedContainer) GainedPorts {
	if len(planned) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	ports, err := cl.GainedPorts(ctx, planned)
	if err != nil {
		env.Warn("cannot tell whether a forwarded port will lead to these containers: %v", err)
	}
	return ports
}

// Announce prints one line for each port. It returns the actions that need the user's consent, which the caller passes to
// Env.ConfirmAll.
func (ports GainedPorts) Announce(env *Env) (actions []string) {
	for _, f := range ports {
		action := fmt.Sprintf("forward port %s of %s to this machine", f.Listen(), f.Node)
		if slices.Contains(actions, action) {
			continue
		}
		clients := "everyone who reaches that port"
		if f.AllowFrom != "" {
			clients = string(f.AllowFrom)
		}
		env.Say("Node %s already forwards its port %s to the name %s. After this command, %s can connect to %s on this machine.",
			f.Node, f.Listen(), f.Target, clients, f.Destination())
		actions = append(actions, action)
	}
	return actions
}
