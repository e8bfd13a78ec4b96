package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/external"
)

// externalServiceLosses returns a warning for each external service that a reset deletes. It prefers the running agent's
// list, because that agent may use another data directory than the configuration names.
func (a *app) externalServiceLosses(ctx context.Context, flags *agentFlags) (warnings []string) {
	cfg, err := flags.resolve(a)
	if err != nil {
		return nil // The command itself reports an invalid configuration.
	}
	if dir := flags.set["data-dir"]; dir == nil || *dir == "" {
		if services, err := askExternalServices(ctx, cfg.SocketAddress()); err == nil {
			return describeDeletedServices(services)
		}
	}
	path := filepath.Join(cfg.DataDir, external.File)
	if _, err := os.Stat(path); err != nil {
		return nil // The node has no record, or this user may not reset the node.
	}
	record, err := external.LoadRecord(path)
	if err != nil {
		return []string{fmt.Sprintf("the reset deletes %s: %v", path, err)}
	}
	return describeDeletedServices(record.Services)
}

// askExternalServices returns the external services of the agent at address.
func askExternalServices(ctx context.Context, address string) (services []external.Service, err error) {
	cl, err := client.New(address)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	list, err := cl.Services(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, listed := range list.External {
		if !listed.Local {
			continue
		}
		s, err := external.Parse(api.ExternalServiceSpec{Name: listed.Name, Target: listed.Target, Network: listed.Network, Ports: listed.Ports})
		if err != nil {
			return nil, err
		}
		services = append(services, s)
	}
	return services, nil
}

func describeDeletedServices(services []external.Service) (warnings []string) {
	for _, s := range services {
		warnings = append(warnings, fmt.Sprintf("the reset deletes the external service %s; to add it again afterwards, type `%s`", s.Name, s.AddCommand()))
	}
	return warnings
}

func (a *app) printWarnings(warnings []string) {
	for _, warning := range warnings {
		a.warn("%s", warning)
	}
}
