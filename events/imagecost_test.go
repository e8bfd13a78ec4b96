//go:build release

package events

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"google.golang.org/protobuf/types/known/anypb"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/bench"
)

// TestContainerdHeavyImage: concurrent looks at containers of a huge image return only the
// labels that were asked for.
func TestContainerdHeavyImage(t *testing.T) {
	for _, v := range testx.Versions() {
		t.Run("v"+string(v), func(t *testing.T) { lookAtHeavyImage(t, v) })
	}
}

func BenchmarkTargetHeavyImage(b *testing.B) {
	for _, v := range testx.Versions() {
		b.Run("v"+string(v), func(b *testing.B) {
			peak, retained := lookAtHeavyImage(b, v)
			bench.Check(b, "heap during the looks", peak, "MB", bench.Limit{Goal: 128, Less: true})
			bench.Check(b, "heap retained", retained, "MB", bench.Limit{Goal: 1, Less: true})
		})
	}
}

// lookAtHeavyImage looks at 16 containers at once, whose image's index names one manifest
// thirty times, with 2.7 MB of labels. It returns the growth of the heap in MB.
func lookAtHeavyImage(t testing.TB, v testx.Version) (peakMB, retainedMB float64) {
	heavy := labels{"stellar.io/network": "true"}
	for i := range 27_000 {
		heavy[fmt.Sprintf("io.example.%05d", i)] = strings.Repeat("x", 84)
	}
	ctrd := testx.StartContainerd(t, testx.Options{Version: v, Images: []testx.Image{testx.MustBusybox(t)}})
	img := testx.MustBusybox(t).WithLabels("docker.io/stellar/heavy:test", heavy)
	img.Others = slices.Repeat([]testx.Variant{{Architecture: runtime.GOARCH, Labels: heavy}}, 29)
	must(t, ctrd.Import("default", img))
	cfg := patient(ctrd.Address)
	cfg.KeepLabel = func(key string) bool { return strings.HasPrefix(key, "stellar.io/") }
	c, r := watch(t, cfg)
	r.waitSynced(t, 1)
	const containers = 16
	ctx := inNamespace(t.Context(), "default")
	for i := range containers {
		_, err := c.containers.Create(ctx, &containersapi.CreateContainerRequest{Container: &containersapi.Container{
			ID: fmt.Sprintf("c%d", i), Image: img.Name, Labels: heavy, Runtime: &containersapi.Container_Runtime{Name: "io.containerd.runc.v2"},
			Spec: &anypb.Any{TypeUrl: "types.containerd.io/opencontainers/runtime-spec/1/Spec", Value: []byte(`{"linux":{}}`)},
		}})
		must(t, err)
	}
	before, peak := heap(true), highest(t)
	seen := make([]Container, containers)
	for range 3 {
		var all sync.WaitGroup
		for i := range seen {
			all.Go(func() {
				var err error
				if seen[i], err = c.Look(t.Context(), Key{"default", fmt.Sprintf("c%d", i)}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	}
	most, after := peak(), heap(true)
	for _, ctr := range seen {
		if !ctr.ImageKnown || len(ctr.ImageLabels) != 1 || ctr.ImageLabels["stellar.io/network"] != "true" || len(ctr.Labels) != 1 {
			t.Fatalf("%s: known %v, %d labels of the image, %d of the container", ctr.ID, ctr.ImageKnown, len(ctr.ImageLabels), len(ctr.Labels))
		}
	}
	return mb(most - before), mb(after - before)
}

func mb(n int64) float64 { return float64(n) / (1 << 20) }

// heap is how many bytes of objects there are, after a collection or with what is garbage.
func heap(collected bool) int64 {
	if collected {
		runtime.GC()
		runtime.GC() // what finalizers have let go
	}
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}

// highest watches the heap until the function that it returns is called, which says
// how large it was.
func highest(t testing.TB) func() int64 {
	var most atomic.Int64
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			most.Store(max(most.Load(), heap(false)))
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	end := sync.OnceFunc(func() { close(stop); <-done })
	t.Cleanup(end)
	return func() int64 { end(); return most.Load() }
}
