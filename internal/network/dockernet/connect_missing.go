package dockernet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/project"
)

// missingNetworks returns the definitions of the Docker networks that must be created for a request. It returns an error
// if Docker lacks a network that the agent must not create. It has no side effects.
func missingNetworks(call api.DockerConnection, saved records, cluster Cluster, h host) (missing []network, err error) {
	if call.ForCompose {
		return nil, nil // Compose creates its networks itself.
	}
	for _, spec := range call.Networks {
		if h.networks[spec.Name].exists() {
			continue
		}
		if err := refuseKind(call, spec.Name, h); err != nil {
			return nil, err
		}
		if hint := hintInsteadOfCreating(spec, saved, cluster, h); hint != "" {
			return nil, api.Errorf(api.CodeNotFound, "Docker has no network named %.80q", spec.Name).WithHint(hint)
		}
		n := plainFor(spec.Name, cluster.Networks[spec.Network])
		n.ID = "new" // Docker ignores the ID in a request.
		missing = append(missing, n)
	}
	return missing, nil
}

// hintInsteadOfCreating returns a hint for the user if the agent must not create the missing Docker network, or else "".
func hintInsteadOfCreating(spec api.DockerNetworkSpec, saved records, cluster Cluster, h host) string {
	local := slices.Sorted(maps.Keys(h.networks))
	stellar, inCluster := cluster.Networks[spec.Network]
	if !inCluster {
		return input.Suggest(spec.Name, slices.Concat(local, cluster.dockerNames()), listHint)
	}
	// Docker's names shop_front and shop-front have the same Stellar network, so one is easily typed for the other.
	for _, other := range append(local, stellar.usualDockerName()) {
		isOtherSpelling := other != spec.Name && strings.ReplaceAll(other, "_", "-") == spec.Network
		isKnown := h.networks[other].exists() || other == stellar.Project+"_default"
		if isOtherSpelling && isKnown {
			return "did you mean " + other + "?"
		}
	}
	for _, managed := range saved.wanted(cluster) {
		if managed.Network == spec.Network {
			return "the agent creates Docker's network " + managed.Name + " by itself; `stellar check` says why it is missing"
		}
	}
	if h.info.Swarm.hidesOverlays() {
		// A local bridge with the same name would hide a Swarm overlay from this machine's containers.
		create := fmt.Sprintf("docker network create --internal=%t %s", stellar.Internal, shellescape.Quote(spec.Name))
		return "this machine is a Swarm worker, where Docker hides unused overlay networks; if the network is no overlay, type `" + create + "` and repeat the command"
	}
	return ""
}

// dockerNames returns the usual Docker name of each Stellar network.
func (c Cluster) dockerNames() (names []string) {
	for _, s := range c.Networks {
		if s.Name != "default" { // Docker reserves that name.
			names = append(names, s.usualDockerName())
		}
	}
	return names
}

// usualDockerName returns PROJECT_KEY for a project's network that is named PROJECT-KEY, and otherwise the network's own
// name. It is a guess, because the cluster does not store Docker's names.
func (s StellarNetwork) usualDockerName() string {
	if key, hasPrefix := strings.CutPrefix(s.Name, s.Project+"-"); hasPrefix && !strings.Contains(key, "-") {
		return s.Project + "_" + key
	}
	return s.Name
}

// plainFor returns the definition of an ordinary Docker network that can be connected to the Stellar network s. Docker
// picks its subnet, and decides whether it has IPv6. Stellar's interface has IPv6 if the cluster has.
//
// A compose project's network gets compose's labels, without which `docker compose up` refuses an existing network.
func plainFor(name string, s StellarNetwork) network {
	n := defaultNetwork(name)
	n.Internal = s.Internal
	key, hasGeneratedName := strings.CutPrefix(name, s.Project+"_")
	switch {
	case project.Shown(s.Project) == "": // No compose file has declared the network.
	case hasGeneratedName:
		n.Labels = map[string]string{composeProjectLabel: s.Project, composeNetworkLabel: key}
	default:
		// The file sets the name, which usually equals the key. Other projects may use the network as an external one, so
		// it gets no project label.
		n.Labels = map[string]string{composeNetworkLabel: name}
	}
	return n
}

// with returns a copy of h that also has the given networks.
func (h host) with(networks []network) host {
	h.networks = maps.Clone(h.networks)
	for _, n := range networks {
		h.networks[n.Name] = n
	}
	return h
}

// createNetworks creates Docker networks, and returns them as Docker describes them. After an error, it returns the
// networks that it has created so far.
func (k *Keeper) createNetworks(ctx context.Context, definitions []network) (created []network, err error) {
	for _, n := range definitions {
		if err := k.daemon.perform(ctx, step{action: create, network: n}); err != nil {
			return created, api.Errorf(api.CodeConflict, "Docker cannot create the network %s: %w", n.Name, err).
				WithHint("fix the cause, and repeat the command")
		}
		k.cfg.Logger.Info("Docker network created", "network", n.Name)
		var described network
		readCtx, cancel := context.WithTimeout(ctx, readTimeout)
		err := k.daemon.Get(readCtx, "/networks/"+url.PathEscape(n.Name), "", &described)
		cancel()
		if err != nil {
			n.ID = n.Name // Docker also removes a network by its name.
			return append(created, n), k.errDaemon(err)
		}
		created = append(created, described)
	}
	return created, nil
}

// removeNetworks removes Docker networks. Docker refuses to remove a network that a running container uses.
func (k *Keeper) removeNetworks(ctx context.Context, networks []network) error {
	var errs []error
	for _, n := range networks {
		err := k.daemon.perform(ctx, step{action: remove, network: n})
		if err != nil && statusOf(err) != http.StatusNotFound {
			errs = append(errs, fmt.Errorf("remove Docker's network %s: %w", n.Name, err))
			continue
		}
		k.cfg.Logger.Info("Docker network removed", "network", n.Name)
	}
	return errors.Join(errs...)
}

// removeAfterFailure removes the networks that a failed request has created, and returns the error to report.
func (k *Keeper) removeAfterFailure(ctx context.Context, created []network, failure error) error {
	if err := k.removeNetworks(ctx, created); err != nil {
		return api.Errorf(api.CodeOf(failure), "%v; not all changes could be undone: %v", failure, err).WithHint(listHint)
	}
	return failure
}
