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

// ImageStore fetches an image's labels from containerd, where Docker 29 and later store images by default.
// The map argument holds the container's labels. They identify which platform of a multi-platform image to read.
type ImageStore func(digest string, container map[string]string) (map[string]string, error)

// imageLabels reads the labels that Stellar needs from the container's image. It looks for the image in Docker's data
// root first, and then in containerd.
func (c *config) imageLabels(dataRoot string, store ImageStore) (map[string]string, error) {
	algorithm, hex, _ := strings.Cut(c.Image, ":")
	// The directory may be missing if Docker uses the containerd image store.
	// If present, the directory has one subdirectory per storage driver.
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
