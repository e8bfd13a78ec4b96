package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// Converting a network replaces it, and its containers lose their fixed MAC addresses. That matters only if the user
// chose the address.
//
// An address can also become fixed by accident. When an updater such as Watchtower recreates a container, it copies the
// old container's generated MAC address. Docker then stores the copy as if the user had chosen it. This file reads the
// compose files to tell the two cases apart.

// previewReplacingMACs performs a dry run of a network conversion. It allows the conversion to discard MAC addresses
// that the user did not choose. It lists the affected containers in call.ReplaceableMACs, and warns about each address
// that would be lost.
//
// An address may be discarded if it looks Docker-generated and the compose files set no MAC address for the service. An
// updater such as Watchtower has probably copied it from an older container.
func previewReplacingMACs(ctx context.Context, env *engine.Env, cl *client.Client, docker string, call *api.DockerConversion) (api.DockerConversionResult, error) {
	blocked, err := preview(ctx, env, cl, *call)
	uncertain := map[string]string{}
	for _, n := range blocked.Networks {
		maps.Copy(uncertain, n.UncertainMACs)
	}
	if err != nil || len(uncertain) == 0 {
		return blocked, err
	}
	containers, err := inspectContainers(ctx, docker, slices.Sorted(maps.Keys(uncertain)))
	if err != nil {
		return blocked, err
	}
	for _, k := range containers {
		if !declaresMAC(ctx, docker, k) {
			call.ReplaceableMACs = append(call.ReplaceableMACs, k.name())
		}
	}
	plan, err := preview(ctx, env, cl, *call)
	for _, n := range blocked.Networks {
		if !slices.ContainsFunc(plan.Networks, func(o api.DockerNetworkOutcome) bool { return o.Name == n.Name && o.Blocked == "" }) {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(n.UncertainMACs)) {
			env.Warn("%s loses the MAC address %s in network %s, which an updater has probably copied; if you chose that address, create the container again afterwards",
				name, n.UncertainMACs[name], n.Name)
		}
	}
	return plan, err
}

// declaresMAC reports whether the compose files of a container give its service a MAC address. It returns false if
// the files cannot be read, as when they are inside Portainer's container.
func declaresMAC(ctx context.Context, docker string, k container) bool {
	files := &api.ComposeFiles{Directory: k.Config.Labels[workingDirLabel]}
	for path := range strings.SplitSeq(k.Config.Labels[configFilesLabel], ",") {
		if !strings.HasPrefix(path, engine.MemoryFiles) && engine.Exists(path) {
			files.Files = append(files.Files, path)
		}
	}
	if len(files.Files) == 0 {
		return false
	}
	files.EnvFiles = strings.FieldsFunc(k.Config.Labels[envFilesLabel], func(r rune) bool { return r == ',' })
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	text, err := configAsOwner(ctx, docker, k.Config.Labels[compose.ProjectLabel], files)
	project, parseErr := parseProject(text)
	if err != nil || parseErr != nil {
		// The files cannot be evaluated, perhaps because a variable is unset. To be safe, assume that any mac_address in them
		// belongs to this service.
		return slices.ContainsFunc(files.Files, func(path string) bool {
			content, _ := input.Bytes(path, compose.MaxFile) // An unreadable file declares nothing.
			return strings.Contains(string(content), "mac_address")
		})
	}
	service := project.Services[k.service()]
	hasMAC := func(n compose.ServiceNetwork) bool { return n.MACAddress != "" }
	return service.MACAddress != "" || slices.ContainsFunc(slices.Collect(maps.Values(service.Networks)), hasMAC)
}
