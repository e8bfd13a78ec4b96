package traefik

import (
	"fmt"
	"slices"
)

// servedRouter is a router that Traefik gets from the socket whenever the router's container runs.
type servedRouter struct {
	owned
	group        *group
	isRemote     bool   // The router's container is on another machine than the socket.
	rule         string // the router's rule, without the requests that the router has lost in conflicts
	alternatives []alternative
}

// servedRouters returns the routers of all containers, except the routers that have lost all their requests in
// conflicts and the routers of the containers that Traefik ignores.
func (ns *namespace) servedRouters(conflicts []conflict) (routers []servedRouter) {
	for _, c := range ns.containers {
		for _, d := range c.definitions {
			if d.name.kind() != routerKind || ns.reader.ignores(c) {
				continue
			}
			r := servedRouter{owned: owned{d, c}, group: ns.groupOf(d.name, c.Node), isRemote: c.Node != ns.Self}
			switch narrowed, changed := ns.servedRule(r.owned, r.group, conflicts); {
			case !changed:
				r.rule = r.ruleText()
			case narrowed == "":
				continue
			default:
				r.rule = narrowed
			}
			r.alternatives = parseRule(r.rule)
			routers = append(routers, r)
		}
	}
	return routers
}

// isActive reports whether Traefik tries to serve a router at present.
func (ns *namespace) isActive(r servedRouter) bool {
	return r.container.isConfigured() && !ns.reader.lacksEntryPointsOf(r.definition)
}

func (r servedRouter) String() string {
	return fmt.Sprintf("the router %.128s of %s", r.name.Short(), r.container)
}

// mayShareHostWith reports whether two routers name the same host, or one of them may serve any host.
func (r servedRouter) mayShareHostWith(other servedRouter) bool {
	return slices.ContainsFunc(r.alternatives, func(a alternative) bool {
		return slices.ContainsFunc(other.alternatives, func(b alternative) bool { return !a.hasOtherHostsThan(b) })
	})
}

// hostIndex holds the HTTP routers by each host name in their rules.
type hostIndex map[string][]route

func indexByHost(routers []servedRouter) hostIndex {
	index := hostIndex{}
	for _, r := range routers {
		if r.name.protocol() != httpProtocol {
			continue
		}
		for _, a := range r.alternatives {
			for _, host := range a.hosts {
				index[host] = append(index[host], route{r.owned, a, r.group})
			}
		}
	}
	return index
}

// findOverlapping returns a route of another router that shares a host name with r, may match some of the same
// requests, and satisfies the given condition.
func (index hostIndex) findOverlapping(r servedRouter, condition func(route) bool) (_ route, found bool) {
	for _, a := range r.alternatives {
		for _, host := range a.hosts {
			for _, other := range index[host] {
				if other.group == r.group || !condition(other) {
					continue
				}
				if r.sharesEntryPointWith(other.owned) && !a.hasOtherPathsThan(other.alternative) {
					return other, true
				}
			}
		}
	}
	return route{}, false
}
