//go:build release

package integration

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// plainRecord has what each request reaches under plain Docker, in one state of the containers.
type plainRecord map[namesakeRequest]reachResult

// namesakeOracle derives what each request must reach from the records of plain Docker. It reads no label, and knows
// nothing of how Stellar or Traefik resolve a name.
type namesakeOracle struct {
	namesakeHosts
	running plainRecord
	stopped map[*namesakeContainer]plainRecord // while only that container is stopped
}

// wantedReach is what one request may reach, and what it must reach.
type wantedReach struct {
	// allowed has every arrival that may occur at any moment.
	allowed reachResult
	// settled has the results that may last. If it is empty, the request may fail for good.
	settled []reachResult
	// uninterrupted means that the request must reach a container at every try.
	uninterrupted bool
	// remote means that plain Docker has served the request only on the other host.
	remote bool
}

type wantedReaches map[namesakeRequest]wantedReach

func (w wantedReach) permits(got reachResult) bool {
	if w.uninterrupted && !got.works() {
		return false
	}
	for _, a := range got.arrivals {
		// A page that may be open accepts any password, if it opens between two tries.
		mayBeOpen := slices.Contains(w.allowed.arrivals, arrival{container: a.container})
		if !mayBeOpen && !slices.Contains(w.allowed.arrivals, a) {
			return false
		}
	}
	return true
}

func (w wantedReach) isSettled(got reachResult) bool {
	return len(w.settled) == 0 || slices.ContainsFunc(w.settled, got.equal)
}

func (w wantedReach) mustWork() bool {
	return len(w.settled) > 0 && !slices.ContainsFunc(w.settled, func(r reachResult) bool { return !r.works() })
}

func (w wantedReach) String() string {
	if len(w.settled) == 0 {
		return "at most " + w.allowed.String()
	}
	var texts []string
	for _, result := range w.settled {
		texts = append(texts, result.String())
	}
	return strings.Join(slices.Compact(texts), ", or ")
}

func (all wantedReaches) where(keep func(namesakeRequest, wantedReach) bool) wantedReaches {
	kept := maps.Clone(all)
	maps.DeleteFunc(kept, func(r namesakeRequest, w wantedReach) bool { return !keep(r, w) })
	return kept
}

// uninterrupted returns a copy in which no request that must work may fail even once.
func (all wantedReaches) uninterrupted() wantedReaches {
	strict := wantedReaches{}
	for r, w := range all {
		w.uninterrupted = w.mustWork()
		strict[r] = w
	}
	return strict
}

// beforeSwitch returns the requests that have worked under plain Docker, and must keep their results.
func (o *namesakeOracle) beforeSwitch() wantedReaches {
	return o.allRunning().where(func(r namesakeRequest, _ wantedReach) bool { return o.running[r].works() })
}

// allRunning returns what each request must reach after the switch to discovery.
func (o *namesakeOracle) allRunning() wantedReaches {
	all := wantedReaches{}
	for r := range o.running {
		result, _ := o.resultIn(o.running, r)
		w := wantedReach{allowed: result, remote: o.ownerOf(r) != r.host}
		if o.isRequired(r) {
			w.settled = []reachResult{result}
		}
		if own := o.withinProject(r); own.works() {
			w.settled = append(w.settled, own)
		}
		all[r] = w
	}
	return all
}

// withinProject returns the containers of the client's own project that a name reaches under plain Docker. Where Docker
// answers with containers of several projects, Stellar may answer with only these (docs/names.md, "Which container a name means").
func (o *namesakeOracle) withinProject(r namesakeRequest) (own reachResult) {
	if r.client == nil || r.client.project == "" {
		return own
	}
	for _, c := range o.hosts[r.host].containers {
		if c.project == r.client.project && o.running[r].reaches(c) {
			own.add(arrival{container: c.id})
		}
	}
	return own
}

// whileStopped returns what each request must reach while a container is stopped. A request may reach what it reaches
// under plain Docker in that state, and it may keep its other containers.
//
// If the container defines a middleware of the router for /admin, plain Docker serves that path by the router for the whole
// host name, and thus without its login. Discovery must keep the login, and may refuse the path instead.
func (o *namesakeOracle) whileStopped(c *namesakeContainer) wantedReaches {
	all := o.aroundRestart(c)
	for r, w := range all {
		if len(w.settled) == 0 {
			continue
		}
		running, _ := o.resultIn(o.running, r)
		if result, recorded := o.resultIn(o.stopped[c], r); recorded && !result.losesLoginOf(running) {
			w.settled = append(w.settled, result)
		}
		if r.path == "/admin" && running.needsPassword() && slices.Contains(o.hosts[o.ownerOf(r)].containers, c) {
			w.settled = append(w.settled, reachResult{})
		}
		for i, result := range w.settled {
			w.settled[i] = result.without(c)
		}
		all[r] = w
	}
	return all
}

// aroundRestart is allRunning, but for a moment a request may reach what plain Docker gives while the container is stopped.
// That includes a lost login, because Traefik can read one configuration partly before a stop and partly after it.
// The result leaves out the container's own requests.
func (o *namesakeOracle) aroundRestart(c *namesakeContainer) wantedReaches {
	all := o.allRunning().where(func(r namesakeRequest, _ wantedReach) bool { return r.client != c })
	for r, w := range all {
		result, _ := o.resultIn(o.stopped[c], r)
		w.allowed = w.allowed.union(result)
		all[r] = w
	}
	return all
}

// dependsOn reports whether a request has another result while a container is stopped.
func (o *namesakeOracle) dependsOn(r namesakeRequest, c *namesakeContainer) bool {
	running, _ := o.resultIn(o.running, r)
	stopped, recorded := o.resultIn(o.stopped[c], r)
	return running.reaches(c) || recorded && !running.equal(stopped)
}

// whileOff removes the requests that start on a host that is off, and lets the requests for its containers fail. It keeps
// only one path of each such host name, because these requests last until their timeout.
func (all wantedReaches) whileOff(host int) wantedReaches {
	remaining := all.where(func(r namesakeRequest, w wantedReach) bool {
		isFurtherPath := r.entryPoint == webEntryPoint && r.path != "/admin"
		return r.host != host && !(w.remote && isFurtherPath)
	})
	for r, w := range remaining {
		if w.remote {
			w.settled = nil
			remaining[r] = w
		}
	}
	return remaining
}

// ownerOf returns the host whose containers serve a request after the switch. A request that has worked stays on its
// host, so of two routers with one rule each Traefik keeps its own.
func (o *namesakeOracle) ownerOf(r namesakeRequest) int {
	switch {
	case r.name == borrowedLoginHost:
		return o.borrower
	case o.running[r].works():
		return r.host
	}
	return 1 - r.host
}

// resultIn returns what a record says of a request, on the host that serves the request after the switch. The record has
// no result if the request's client was stopped.
func (o *namesakeOracle) resultIn(record plainRecord, r namesakeRequest) (result reachResult, recorded bool) {
	owner := o.ownerOf(r)
	switch {
	case r.name == borrowedLoginHost:
		// Plain Docker drops this router. It must accept the passwords that its middleware accepts on the other host.
		r.host, r.name = 1-owner, lentLoginHost
		for _, a := range record[r].arrivals {
			result.add(arrival{container: o.hosts[owner].app.id, password: a.password})
		}
		return result, true
	case r.client != nil && owner != r.host:
		if !r.client.inProxy {
			return reachResult{}, true
		}
		r.client = o.hosts[owner].panel // This container is only in the network proxy.
	}
	isRemote := r.host != owner
	r.host = owner
	result, recorded = record[r]
	if isRemote {
		result = o.atOtherTraefik(r, result)
	}
	return result, recorded
}

// isRequired reports whether a request has exactly one right result. The exception is a name that a client has not
// resolved under plain Docker: it must lead to the other host only if just one container of both hosts has that name.
func (o *namesakeOracle) isRequired(r namesakeRequest) bool {
	if r.client == nil || o.running[r].works() {
		return true
	}
	for _, c := range o.hosts[r.host].containers {
		if o.running[namesakeRequest{host: r.host, client: c, name: strings.TrimSuffix(r.name, ".proxy")}].works() {
			return false
		}
	}
	result, _ := o.resultIn(o.running, r)
	return len(result.arrivals) <= 1
}

// checkMeaningful returns an error unless the record of plain Docker shows the collisions that every seed must have, and
// enough working requests.
func (o *namesakeOracle) checkMeaningful() error {
	var problems []error
	for i, h := range o.hosts {
		page := func(hostName, path string) reachResult {
			return o.running[namesakeRequest{host: i, entryPoint: webEntryPoint, name: hostName, path: path}]
		}
		behindAuth := reachResult{arrivals: []arrival{{h.vault.id, h.password}}}
		onlyPanel := reachResult{arrivals: []arrival{{container: h.panel.id}}}
		for fact, holds := range map[string]bool{
			"auth protects /admin":             page(h.vaultHostName(), "/admin").equal(behindAuth),
			"the local login protects /admin":  page(h.localLoginHostName(), "/admin").equal(behindAuth),
			"the file's login protects /admin": page(h.sharedLoginHostName(), "/admin").equal(behindAuth),
			"the page beside /admin is open":   slices.Contains(page(h.vaultHostName(), "/").arrivals, arrival{container: h.vault.id}),
			"the service app is served":        page(h.appHostName(), "/").reaches(h.app),
			"the shared rule is served":        page(o.panelHostName, "/").reaches(h.panel),
			"the file's router is served":      page(fileRouterHost, "/").reaches(h.app),
			"the name panel has its owner":     o.running[namesakeRequest{host: i, client: h.vault, name: "panel"}].equal(onlyPanel),
			"the borrowed login has no route":  !page(borrowedLoginHost, "/").works(),
			"the lent login needs a password":  i == o.borrower || page(lentLoginHost, "/").needsPassword(),
			"20 requests to Traefik work":      o.running.countWorking(i, false) >= 20,
			"40 requests to names work":        o.running.countWorking(i, true) >= 40,
		} {
			if !holds {
				problems = append(problems, fmt.Errorf("on %s it is not true that %s", h.name, fact))
			}
		}
	}
	return errors.Join(problems...)
}

func (record plainRecord) countWorking(host int, fromContainers bool) (count int) {
	for r, result := range record {
		if r.host == host && (r.client != nil) == fromContainers && result.works() {
			count++
		}
	}
	return count
}
