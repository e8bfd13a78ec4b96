package dockerstate

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
)

// ErrNoImage is returned by an ImageStore that does not have the image.
var ErrNoImage = errors.New("no such image")

// ImageStore looks up an image in containerd by its digest, and returns the image's labels. Since version 29, Docker
// keeps its images in containerd by default. The second parameter holds the container's labels, which are used to pick
// the right platform of a multi-platform image.
type ImageStore func(digest string, container map[string]string) (map[string]string, error)

// imageLabels returns the labels of the container's image for which Matters is true. It first searches Docker's own
// image directories, one per storage driver. If the image is not there, it asks containerd through the function store.
func (c *config) imageLabels(dataRoot string, store ImageStore) (map[string]string, error) {
	algorithm, hex, _ := strings.Cut(c.Image, ":")
	// The directory may be missing if Docker uses the containerd image store.
	drivers, _ := os.ReadDir(filepath.Join(dataRoot, "image"))
	missing := ErrNoImage
	for _, driver := range drivers {
		var image struct {
			Config struct{ Labels map[string]string }
		}
		dir := filepath.Join(dataRoot, "image", driver.Name(), "imagedb", "content", algorithm)
		err := readJSON(filepath.Join(dir, hex), &image)
		if !errors.Is(err, fs.ErrNotExist) && driver.IsDir() {
			maps.DeleteFunc(image.Config.Labels, func(key, _ string) bool { return !Matters(key) })
			return image.Config.Labels, err
		}
		if _, statErr := os.Stat(dir); statErr == nil {
			// Docker's image directory exists but lacks this image, for example after `docker rmi --force`.
			missing = err
		}
	}
	labels, err := store(c.Image, c.Config.Labels)
	if errors.Is(err, ErrNoImage) {
		err = missing
	}
	return labels, err
}
