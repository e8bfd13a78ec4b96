package events

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"

	contentapi "github.com/containerd/containerd/api/services/content/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// What one image may cost, whoever made it. Images in use stay far below.
const (
	maxBlob       = 4 << 20   // bytes of an index, manifest or config; registries take no larger manifest
	maxImage      = 16 << 20  // bytes of all these together
	maxTokens     = 100_000   // JSON tokens in one of these, which bound the memory that decoding takes
	maxIndexDepth = 3         // of indexes inside indexes
	maxManifests  = 256       // and as many indexes
	maxKept       = 256 << 10 // bytes of the labels that are kept
)

// imageLimitError is returned when an image passes one of the limits above.
type imageLimitError struct{ reason string }

func (e *imageLimitError) Error() string { return e.reason }

func overLimit(format string, args ...any) error {
	return &imageLimitError{fmt.Sprintf(format, args...)}
}

// imageReader reads one image, each blob of it once.
type imageReader struct {
	c         *Client
	left      int          // bytes that may still be read
	indexes   []string     // digests of what was read
	manifests []descriptor // below these
	configs   []string     // digests of what was read
	sets      labelSets    // of these
	kept      int          // bytes of labels in sets
}

// read returns the labels of every config below root that is in the content store. It
// fails unless one of them fits this platform.
func (r *imageReader) read(ctx context.Context, root descriptor) (labelSets, error) {
	if err := r.walk(ctx, root, maxIndexDepth); err != nil {
		return nil, err
	}
	// Stable: among equals the index's own order counts.
	slices.SortStableFunc(r.manifests, func(a, b descriptor) int {
		return -cmp.Compare(a.Platform.fits(runtime.GOARCH), b.Platform.fits(runtime.GOARCH))
	})
	fits := false
	for _, m := range r.manifests {
		err := r.manifest(ctx, m.Digest)
		if status.Code(err) == codes.NotFound {
			continue // pulled for other platforms only
		}
		if err != nil {
			return nil, err
		}
		fits = fits || m.Platform.fits(runtime.GOARCH) > 0
	}
	if !fits {
		return nil, fmt.Errorf("image %s: no config for linux/%s", root.Digest, runtime.GOARCH)
	}
	return r.sets, nil
}

// walk finds the manifests below d, a manifest or an index.
func (r *imageReader) walk(ctx context.Context, d descriptor, depth int) error {
	switch {
	case d.isManifest():
		return r.addManifest(d)
	case !d.isIndex() || slices.Contains(r.indexes, d.Digest):
		return nil // containerd runs nothing else
	case depth == 0:
		return overLimit("the image's indexes are nested more than %d deep", maxIndexDepth)
	case len(r.indexes) == maxManifests:
		return overLimit("the image has more than %d indexes", maxManifests)
	}
	r.indexes = append(r.indexes, d.Digest)
	var index struct {
		Manifests manifestList `json:"manifests"`
	}
	if err := r.json(ctx, d.Digest, &index); err != nil {
		if depth < maxIndexDepth && status.Code(err) == codes.NotFound {
			return nil // a nested index that was not pulled
		}
		return err
	}
	for _, entry := range index.Manifests {
		if err := r.walk(ctx, entry, depth-1); err != nil {
			return err
		}
	}
	return nil
}

// addManifest notes a manifest once, for the platform that fits best.
func (r *imageReader) addManifest(d descriptor) error {
	i := slices.IndexFunc(r.manifests, func(have descriptor) bool { return have.Digest == d.Digest && have.MediaType == d.MediaType })
	if i >= 0 {
		if r.manifests[i].Platform.fits(runtime.GOARCH) >= d.Platform.fits(runtime.GOARCH) {
			return nil
		}
		r.manifests = slices.Delete(r.manifests, i, i+1)
	}
	if len(r.manifests) == maxManifests {
		return overLimit("the image has more than %d manifests", maxManifests)
	}
	r.manifests = append(r.manifests, d)
	return nil
}

// manifestList holds the entries of an index.
type manifestList []descriptor

// UnmarshalJSON refuses a second list under the same key, because it is not defined which of the two containerd uses.
func (l *manifestList) UnmarshalJSON(data []byte) error {
	if *l != nil {
		return errors.New("index with two lists of manifests")
	}
	var entries []descriptor
	err := json.Unmarshal(data, &entries)
	*l = append(manifestList{}, entries...)
	return err
}

// manifest adds the labels of the manifest's config.
func (r *imageReader) manifest(ctx context.Context, digest string) error {
	var manifest struct {
		Config descriptor `json:"config"`
	}
	if err := r.json(ctx, digest, &manifest); err != nil {
		return err
	}
	config := manifest.Config.Digest
	if slices.Contains(r.configs, config) {
		return nil
	}
	var image struct {
		Config struct {
			Labels map[string]string `json:"Labels"`
		} `json:"config"`
	}
	if err := r.json(ctx, config, &image); err != nil {
		return err
	}
	r.configs = append(r.configs, config)
	var kept map[string]string // a new map, because a map does not shrink
	for k, v := range image.Config.Labels {
		if keep := r.c.cfg.KeepLabel; keep != nil && !keep(k) {
			continue
		}
		if kept == nil {
			kept = make(map[string]string)
		}
		kept[k] = v
		r.kept += len(k) + len(v)
	}
	r.sets = append(r.sets, kept)
	if r.kept > maxKept {
		return overLimit("the image has more than %d KiB of Stellar-related labels", maxKept>>10)
	}
	return nil
}

// json decodes one blob.
func (r *imageReader) json(ctx context.Context, digest string, into any) error {
	ctx, cancel := context.WithCancel(ctx) // ends the stream on an early return
	defer cancel()
	stream, err := r.c.content.Read(ctx, &contentapi.ReadContentRequest{Digest: digest})
	if err != nil {
		return err
	}
	var data []byte
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("blob %s: %w", digest, err)
		}
		if data = append(data, part.GetData()...); len(data) > maxBlob {
			return overLimit("an index, manifest or config of the image exceeds %d MiB", maxBlob>>20)
		}
		if r.left -= len(part.GetData()); r.left < 0 {
			return overLimit("the image's metadata exceeds %d MiB", maxImage>>20)
		}
	}
	if err := checkTokens(data); err != nil {
		return fmt.Errorf("blob %s: %w", digest, err)
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("blob %s: %w", digest, err)
	}
	return nil
}

// checkTokens refuses JSON of more than maxTokens tokens. It accepts the same syntax as json.Unmarshal.
func checkTokens(data []byte) error {
	dec := jsontext.NewDecoder(bytes.NewBuffer(data), json.DefaultOptionsV1())
	for range maxTokens + 1 {
		_, err := dec.ReadToken()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return overLimit("an index, manifest or config of the image has more than %d JSON tokens", maxTokens)
}
