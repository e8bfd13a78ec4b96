// Package bugreport knows what the process of an agent can tell of itself when something is
// wrong: where its goroutines are, what it has logged, how it is configured.
package bugreport

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/base/redact"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// Backend implements server.Debug.
type Backend struct {
	Node    string
	ID      ipam.NodeID
	Version api.VersionInfo
	Config  config.Config
	Logs    *logs.Log
	Metrics prometheus.Gatherer
	// Fenced says why the node binds no new address; nil: it may.
	Fenced func() error
	// Phase is what the node waits for.
	Phase func() string
	Parts service.Ready
}

var _ server.Debug = (*Backend)(nil)

// LogLevel implements server.Debug.
func (b *Backend) LogLevel(_ context.Context, level string) (now, before string, err error) {
	before = b.Logs.Level()
	if level != "" {
		if err := b.Logs.SetLevel(level); err != nil {
			return "", "", api.Errorf(api.CodeInvalid, "%w", err)
		}
	}
	return b.Logs.Level(), before, nil
}

// reportPatience is how long one file of a report may take to be made.
const reportPatience = 2 * time.Second

// Bugreport implements server.Debug. It works in every state of the node, also when a
// part hangs: what takes no lock comes first. What has a secret in it is not asked at
// all, and all text is redacted besides.
func (b *Backend) Bugreport(ctx context.Context, send func(api.ReportFile) error) error {
	for _, part := range []struct {
		name string
		text func(context.Context) ([]byte, error)
	}{
		{"goroutines.txt", goroutines},
		{"log.txt", func(context.Context) ([]byte, error) { return b.Logs.Lines(), nil }},
		{"config.toml", func(context.Context) ([]byte, error) { return b.Config.Text() }},
		{"facts.json", b.facts},
		{"leases.json", b.leases},
		{"metrics.txt", b.metrics},
	} {
		data, err := within(ctx, reportPatience, part.text)
		if err != nil {
			data = fmt.Appendf(data, "unavailable: %v\n", err)
		}
		if err := send(api.ReportFile{Name: part.name, Data: redact.Text(data)}); err != nil {
			return err
		}
	}
	return nil
}

// within returns what text returns, or an error when that takes longer than patience;
// text then goes on by itself.
func within(ctx context.Context, patience time.Duration, text func(context.Context) ([]byte, error)) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	data, err := chans.Await(ctx, func() ([]byte, error) { return text(ctx) })
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no answer within %s: the goroutine dump shows where it hangs", patience)
	}
	return data, err
}

// processStart is about when the process was started.
var processStart = time.Now()

// facts are figures of the process and of what it found around it.
func (b *Backend) facts(ctx context.Context) ([]byte, error) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	p, notYet := b.Parts()
	facts := map[string]any{
		"node": b.Node, "id": b.ID, "version": b.Version, "phase": b.Phase(), "up": notYet == nil,
		"started": processStart.UTC(), "pid": os.Getpid(), "goroutines": runtime.NumGoroutine(),
		"processors": runtime.GOMAXPROCS(0), "heapBytes": m.HeapAlloc, "systemBytes": m.Sys, "garbageCollections": m.NumGC,
		"logLevel": b.Logs.Level(),
	}
	if fds, err := os.ReadDir("/proc/self/fd"); err == nil {
		facts["openFiles"] = len(fds)
	}
	if err := b.Fenced(); err != nil {
		facts["fenced"] = err.Error()
	}
	if notYet != nil {
		return json.MarshalIndent(facts, "", "  ")
	}
	facts["cluster"], facts["generation"], facts["subnet"] = p.ClusterID(), p.Generation(), p.Subnet.Prefix
	if pid := p.Containerd.ServerPID(); pid != 0 {
		facts["containerdPID"] = []int{pid}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if v, err := p.Containerd.Version(ctx); err == nil {
		facts["containerdVersion"] = v
	} else {
		facts["containerdVersion"] = err.Error()
	}
	facts["events"] = p.Containerd.Stats()
	if p.Hold != nil {
		facts["hold"] = p.Hold.Status()
	}
	return json.MarshalIndent(facts, "", "  ")
}

// leases are the addresses that this node's journal holds.
func (b *Backend) leases(context.Context) ([]byte, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	alone, halted := p.Networks.Default().Status()
	report := map[string]any{"leases": p.Networks.All(), "counts": p.Networks.Default().Counts(), "subnets": p.Networks.Usage(), "alone": alone}
	if halted != nil {
		report["halted"] = halted.Error()
	}
	return json.MarshalIndent(report, "", "  ")
}

// metrics are what a scrape would get.
func (b *Backend) metrics(ctx context.Context) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return nil, err
	}
	w := page{head: http.Header{}}
	promhttp.HandlerFor(b.Metrics, promhttp.HandlerOpts{DisableCompression: true, ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(&w, r)
	return w.body.Bytes(), nil
}

// page is an answer of an HTTP handler that nobody is sent.
type page struct {
	head http.Header
	body bytes.Buffer
}

func (p *page) Header() http.Header            { return p.head }
func (p *page) WriteHeader(int)                {}
func (p *page) Write(data []byte) (int, error) { return p.body.Write(data) }

// goroutines says where each goroutine is.
func goroutines(context.Context) ([]byte, error) {
	var b bytes.Buffer
	err := pprof.Lookup("goroutine").WriteTo(&b, 2)
	return b.Bytes(), err
}
