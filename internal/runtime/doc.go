// Package runtime groups the code that a container runtime calls: the CNI plugins, their client of the
// agent, and their installer. Its packages may know the API and the labels, but not Raft or kernel rules.
package runtime
