// Package versions compares the versions of other programs and of the kernel. A version has two or more numbers, and may
// have a leading "v" and a distribution's suffix, as in 26.1.5+dfsg1.
package versions

import "k8s.io/apimachinery/pkg/util/version"

// Older reports whether text names a version before minimum, which must be a valid version. A text that is no version, such
// as a development build's, is not older.
func Older(text, minimum string) bool {
	v, err := version.ParseGeneric(text)
	return err == nil && v.LessThan(version.MustParseGeneric(minimum))
}

// Major returns the first number of a version, or 0 if text is no version.
func Major(text string) int {
	v, err := version.ParseGeneric(text)
	if err != nil {
		return 0
	}
	return int(v.Major())
}
