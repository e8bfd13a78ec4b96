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

// contentTypes do not depend on the host's mime.types, as package mime's do.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
	".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

// serveAsset serves the files of the page. Nothing in them is secret: who has no token
// gets a page that asks for it.
func serveAsset(w http.ResponseWriter, r *http.Request) {
	name := "page/" + cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), "index.html")
	data, err := files.ReadFile(name)
	if err != nil {
		refuse(w, http.StatusNotFound, api.Errorf(api.CodeNotFound, "no page %.80q", r.URL.Path).WithHint("the page is /"))
		return
	}
	w.Header().Set("Cache-Control", "no-cache") // asked for each time, sent again only after an upgrade
	writeTagged(w, r, contentTypes[path.Ext(name)], data)
}
