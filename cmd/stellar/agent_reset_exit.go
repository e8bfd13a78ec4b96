package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/exits"
)

// exitLosses returns a warning for each network that loses its exit when the node's rules are deleted.
func (a *app) exitLosses(ctx context.Context, flags *agentFlags) (warnings []string) {
	cfg, err := flags.resolve(a)
	if err != nil {
		return nil // The command itself reports an invalid configuration.
	}
	networks, err := exits.SavedNetworks(filepath.Join(cfg.DataDir, exits.File))
	dir := flags.set["data-dir"]
	mayAskAgent := dir == nil || *dir == ""
	if len(networks) == 0 && mayAskAgent { // Only root can read the file, and the agent may use another directory.
		if asked, askErr := askExits(ctx, cfg.SocketAddress()); askErr == nil {
			networks, err = asked, nil
		}
	}
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return []string{fmt.Sprintf("any network with an exit will reach the internet from this machine's address; cannot list these networks: %v", err)}
	}
	for _, n := range networks {
		warnings = append(warnings, fmt.Sprintf("the containers of network %s will reach the internet from this machine's address, "+
			"and no longer through node %s; if they must not, stop them", n.Name, n.Exit))
	}
	return warnings
}

// askExits returns the networks with an exit on another node that Docker has on the node of the agent at address. The
// containers of other networks lose their interfaces at a reset.
func askExits(ctx context.Context, address string) (found []exits.Network, err error) {
	cl, err := client.New(address)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	networks, _, err := cl.Networks(ctx)
	networks = slices.DeleteFunc(networks, func(n api.Network) bool { return n.Exit == "" })
	if len(networks) == 0 {
		return nil, err
	}
	inDocker, dockerErr := cl.ListDocker(ctx, "")
	nodes, nodesErr := cl.Nodes(ctx)
	for _, n := range networks {
		isHere := slices.ContainsFunc(inDocker, func(d api.DockerNetwork) bool { return d.Network == n.Name && d.State != api.DockerPlain })
		exitIsHere := slices.ContainsFunc(nodes, func(node api.Node) bool { return node.Self && node.Name == n.Exit })
		if isHere && !exitIsHere {
			found = append(found, exits.Network{Name: n.Name, Exit: n.Exit})
		}
	}
	return found, errors.Join(dockerErr, nodesErr)
}
