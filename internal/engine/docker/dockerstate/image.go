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

// ImageStore returns the labels of the image with this digest from containerd, where Docker keeps its images by default
// since version 29. The parameter container holds the container's labels, which are used to pick the right platform of
// a multi-platform image.
type ImageStore func(digest string, container map[string]string) (map[string]string, error)

// imageLabels returns the labels of the container's image, filtered by Matters. It first searches Docker's own image
// store, which has one directory per storage driver, and then calls store.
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
			missing = err // The store exists, so the image was removed, as by `docker rmi --force`.
		}
	}
	labels, err := store(c.Image, c.Config.Labels)
	if errors.Is(err, ErrNoImage) {
		err = missing
	}
	return labels, err
}
