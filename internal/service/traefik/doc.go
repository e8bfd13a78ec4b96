// Package traefik keeps the Traefik configurations of several machines apart on one discovery socket. It does no I/O.
//
// Traefik has one namespace for the labels of all containers. It deletes a router or a middleware that is defined twice
// with different settings, and it merges services of one name. Machines that were set up apart use the same names, so
// serving their labels unchanged would drop logins and send requests to the wrong app.
//
// Separate therefore rewrites the labels that the socket serves, in these steps:
//   - label.go reads each container's definitions, including the routers and services that Traefik derives by itself.
//   - group.go decides which machines mean the same thing by a name, and gives the other definitions a suffix.
//   - reference.go resolves each reference as the referring machine would, and url.go does so for host names.
//   - conflict.go finds the routers of different machines that have the same rule.
//     default_rule.go supplies the rule of a router that has none, from the settings in reader.go.
//   - guard.go adds the routers that refuse a request if Traefik drops another machine's router.
//   - separate.go writes the labels.
//
// Installation.Routes lists the host names that a Traefik serves, from its static configuration, its files and the
// containers' labels. source.go says which settings that list does not follow.
//
// Labels can hold secrets, so a finding names only containers, routers and middlewares.
package traefik
