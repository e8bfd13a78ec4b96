package dockerstate

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Names holds the names of one Docker container, which may be stopped.
type Names struct {
	ID, Name         string
	Project, Service string // as in Container
	Running          bool
	// Labels holds the labels with the prefix stellar.io/, except those that are known to come from the image.
	Labels map[string]string
	// Own lists the names that the container has in every network: its name, and its host name with and without domain.
	Own []string
	// Aliases has an entry for each of the container's user-defined networks, with its further names in that network.
	Aliases map[string][]string
	// Links maps the aliases of --link to the names of the linked containers.
	Links map[string]string
}

// Resolved returns the names that Docker's DNS server resolves to the container in one of its networks. Docker does not
// resolve the host name with its domain.
func (n Names) Resolved(network string) []string {
	const nameAndHostname = 2
	own := n.Own[:min(len(n.Own), nameAndHostname)]
	return slices.Concat(own, []string{ShortID(n.ID)}, n.Aliases[network])
}

// ShortID returns the abbreviation of a container's ID that Docker prints, and that Docker's DNS server resolves.
func ShortID(id string) string {
	const digits = 12
	return id[:min(len(id), digits)]
}

// Names returns the names of all containers, sorted by ID. It covers the same Docker data root as the last Read, and
// parses only changed files. The boolean is false before the first Read, or if the directory cannot be listed.
func (r *Reader) Names() (all []Names, ok bool) {
	last := r.last.Load()
	if last == nil {
		return nil, false
	}
	now := r.scan(last.root)
	for _, id := range slices.Sorted(maps.Keys(now.configs)) {
		all = append(all, r.namesOf(now.root, id, now.configs[id].config))
	}
	return all, now.complete
}

func (r *Reader) namesOf(root, id string, c *config) Names {
	n := Names{ID: id, Name: c.name(), Running: c.State.Running, Labels: c.ownLabels(), Own: []string{c.name()}, Aliases: map[string][]string{}}
	// An image in containerd's store is not fetched here. Read remembers its labels when the container starts.
	image := func() (map[string]string, error) {
		return c.imageLabels(filepath.Dir(root), func(string, map[string]string) (map[string]string, error) { return nil, ErrNoImage })
	}
	if c.createdByCompose(image) {
		n.Service, n.Project = c.compose()
	}
	if n.Labels != nil {
		inherited, _ := r.Images.recall(filepath.Join(root, id), image) // Without the image, all labels count as the user's.
		maps.DeleteFunc(n.Labels, func(key, value string) bool { return inherited[key] == value })
	}
	if host := c.Config.Hostname; host != "" {
		n.Own = append(n.Own, host)
		if c.Config.Domainname != "" {
			n.Own = append(n.Own, host+"."+c.Config.Domainname)
		}
	}
	_, networks := c.networks()
	for _, network := range networks {
		endpoint := c.NetworkSettings.Networks[network]
		n.Aliases[network] = endpoint.Aliases
		for _, link := range endpoint.Links {
			if target, alias, ok := strings.Cut(link, ":"); ok {
				if n.Links == nil {
					n.Links = map[string]string{}
				}
				n.Links[path.Base(alias)] = path.Base(target) // Docker also writes a link as /TARGET:/CONTAINER/ALIAS.
			}
		}
	}
	return n
}
