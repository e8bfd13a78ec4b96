// Package runtime groups the code on the container runtime's side: the CNI plugins, their
// installer and nerdctl. Its packages may know the API and the labels, but not Raft or kernel rules.
package runtime
