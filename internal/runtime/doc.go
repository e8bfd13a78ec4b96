// Package runtime groups the CNI plugins, their client for the agent's API, and their installer. A container runtime
// executes the plugins, and the CLI runs the installer. These packages may import the API and the labels, but not Raft
// or the kernel rules. Start reading in cniplugin/plugin.go.
package runtime
