package web

import (
	"cmp"
	"embed"
	"net/http"
	"path"
	"strings"

	"stellar.io/stellar/api"
)

//go:embed page
var files embed.FS

// contentTypes replaces package mime, whose results depend on the host's mime.types file.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
	".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

// serveAsset serves the page's static files. They contain no secrets and need no token, because the page itself prompts
// for the token.
func serveAsset(w http.ResponseWriter, r *http.Request) {
	name := "page/" + cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), "index.html")
	data, err := files.ReadFile(name)
	if err != nil {
		refuse(w, http.StatusNotFound, api.Errorf(api.CodeNotFound, "no page %.80q", r.URL.Path).WithHint("the page is /"))
		return
	}
	// The browser revalidates the file on each load, and downloads it again only after an upgrade.
	w.Header().Set("Cache-Control", "no-cache")
	writeTagged(w, r, contentTypes[path.Ext(name)], data)
}
