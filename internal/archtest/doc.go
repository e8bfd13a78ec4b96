// Package archtest checks the layers of the module, the owners of libraries, and the
// documentation against the code. It has tests only.
package archtest
