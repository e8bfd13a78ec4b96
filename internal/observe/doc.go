// Package observe groups health, metrics, the bug report and the web page. Its packages may
// read the state of every layer up to service, and change none of it.
package observe
