package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	contentapi "github.com/containerd/containerd/api/services/content/v1"
	eventsapi "github.com/containerd/containerd/api/services/events/v1"
	imagesapi "github.com/containerd/containerd/api/services/images/v1"
	introspectionapi "github.com/containerd/containerd/api/services/introspection/v1"
	namespacesapi "github.com/containerd/containerd/api/services/namespaces/v1"
	snapshotsapi "github.com/containerd/containerd/api/services/snapshots/v1"
	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	versionapi "github.com/containerd/containerd/api/services/version/v1"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// Client watches one containerd. Its methods may be called from any goroutine;
// Run only once at a time.
type Client struct {
	cfg     Config
	log     *slog.Logger
	ignored map[string]bool
	conn    *grpc.ClientConn
	// dialSocket is dialUnix, except in tests.
	dialSocket func(ctx context.Context, path string) (conn net.Conn, pid int, err error)

	containers    containersapi.ContainersClient
	content       contentapi.ContentClient
	events        eventsapi.EventsClient
	images        imagesapi.ImagesClient
	introspection introspectionapi.IntrospectionClient
	namespaces    namespacesapi.NamespacesClient
	snapshots     snapshotsapi.SnapshotsClient
	tasks         tasksapi.TasksClient
	version       versionapi.VersionClient

	// dials counts the connections made; a session is good for one of them.
	dials atomic.Uint64
	// serverPID is the peer of the newest connection.
	serverPID atomic.Int64
	// proven is the number of the connection whose event stream is proven, 0 for none.
	proven atomic.Uint64

	docker        dockerstate.Reader
	dockerChanges dockerstate.Watcher
	configs       imageCache
	byContainer   imageCache
	// A container's record and an image may have megabytes of labels, so that few are
	// read at once.
	records, readers *semaphore.Weighted
	stats            counters
}

const (
	maxRecords = 8
	maxReaders = 2
)

// maxMessage is containerd's own default for the largest message it sends.
const maxMessage = 16 << 20

// flowWindow is the fixed size of gRPC's flow control windows. With dynamic windows, gRPC sends a ping after each reply to
// estimate the bandwidth, which wakes the agent and containerd once more.
const flowWindow = 1 << 20

// New checks cfg and returns a client that has not connected yet. The caller
// closes it.
func New(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	c := &Client{cfg: cfg, log: cfg.Logger, ignored: make(map[string]bool)}
	c.records, c.readers = semaphore.NewWeighted(maxRecords), semaphore.NewWeighted(maxReaders)
	c.dialSocket, c.docker.Images.File = dialUnix, cfg.DockerImageFile
	for _, ns := range cfg.IgnoreNamespaces {
		c.ignored[ns] = true
	}
	path := socketPath(cfg.Address)
	// "passthrough" keeps gRPC from interpreting the path; the dialer knows it.
	conn, err := grpc.NewClient("passthrough:///containerd",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return c.dial(ctx, path) }),
		grpc.WithAuthority("localhost"),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           grpcbackoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: cfg.MaxBackoff},
			MinConnectTimeout: cfg.ConnectTimeout,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(flowWindow),
		grpc.WithStaticConnWindowSize(flowWindow),
		grpc.WithDisableServiceConfig(),
		grpc.WithNoProxy(),
	)
	if err != nil {
		return nil, fmt.Errorf("containerd at %s: %w", path, err)
	}
	c.conn = conn
	c.containers = containersapi.NewContainersClient(conn)
	c.content = contentapi.NewContentClient(conn)
	c.events = eventsapi.NewEventsClient(conn)
	c.images = imagesapi.NewImagesClient(conn)
	c.introspection = introspectionapi.NewIntrospectionClient(conn)
	c.namespaces = namespacesapi.NewNamespacesClient(conn)
	c.snapshots = snapshotsapi.NewSnapshotsClient(conn)
	c.tasks = tasksapi.NewTasksClient(conn)
	c.version = versionapi.NewVersionClient(conn)
	return c, nil
}

// Close ends the connection. Call it after Run has returned.
func (c *Client) Close() error { return c.conn.Close() }

// Version returns the version that containerd reports, such as 1.6.20 or v2.4.2.
func (c *Client) Version(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.version.Version(ctx, &emptypb.Empty{})
	if err != nil {
		return "", fmt.Errorf("containerd version: %w", unreachable(err))
	}
	return resp.GetVersion(), nil
}

// ServerPID returns the process that listens on containerd's socket, as the
// kernel names it. It is 0 before the first connection, and when containerd runs
// in a pid namespace that this process cannot see: then pids in hints and tasks
// mean nothing here.
func (c *Client) ServerPID() int { return int(c.serverPID.Load()) }

// Ignored reports whether the containerd namespace is left out.
func (c *Client) Ignored(namespace string) bool { return c.ignored[namespace] }

// Run watches containerd until ctx ends and returns ctx's error. It subscribes,
// proves the subscription, lists, and starts over with a growing pause when
// anything of that fails. Sink tells what sink must not do.
func (c *Client) Run(ctx context.Context, sink Sink) error {
	defer c.watchDocker(sink)()
	var (
		attempt = 0     // retries since the last proven subscription
		down    = false // an outage was reported
	)
	for {
		proven := false
		err := c.session(ctx, sink, func() {
			c.log.Info("connected to containerd", "address", c.cfg.Address, "pid", c.ServerPID())
			down, proven = false, true
			attempt = 0
		})
		c.proven.Store(0)
		if ctx.Err() != nil {
			if proven {
				c.stats.setConnected(false)
				sink.Connected(false, ctx.Err())
			}
			return ctx.Err()
		}
		if err == nil {
			err = errors.New("event stream ended")
		}
		if !down {
			down = true
			c.stats.setConnected(false)
			c.log.Warn("containerd is not reachable, will retry", "address", c.cfg.Address, "error", err)
			sink.Connected(false, err)
		}
		if proven {
			c.stats.reconnect()
		}
		chans.Sleep(ctx, retryDelay(attempt, c.cfg.MaxBackoff))
		attempt++
		c.conn.ResetConnectBackoff()
	}
}

func (c *Client) dial(ctx context.Context, path string) (net.Conn, error) {
	conn, pid, err := c.dialSocket(ctx, path)
	if err != nil {
		return nil, err
	}
	c.serverPID.Store(int64(pid))
	c.dials.Add(1)
	return conn, nil
}

// dialUnix connects to a socket and returns the pid of the process that listens on it.
func dialUnix(ctx context.Context, path string) (net.Conn, int, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", path)
	if err != nil {
		return nil, 0, err
	}
	return conn, peerPID(conn), nil
}

// peerPID returns the listening process of a unix connection, 0 if unknown.
func peerPID(conn net.Conn) int {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0
	}
	pid := 0
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
	})
	return pid
}

// inNamespace names the containerd namespace of a call.
func inNamespace(ctx context.Context, namespace string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "containerd-namespace", namespace)
}

// retryMin is the first delay after a failed subscription or listing.
const retryMin = 100 * time.Millisecond

// retryDelay doubles from retryMin to limit; jitter takes off up to half.
func retryDelay(attempt int, limit time.Duration) time.Duration {
	return backoff.Jitter(backoff.Delay(attempt, retryMin, limit), 0.5, 1)
}
