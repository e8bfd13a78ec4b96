// Package observe groups the health checks, the metrics, the bug report and the web page, which all run in the agent.
// They may read the state of every layer up to internal/service, but never change it. Start reading in health/status.go.
package observe
