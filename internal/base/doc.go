// Package base groups the packages that every layer and every program may use: configuration, parsers, atomic files,
// logs, retries and failpoints. Outside this directory, they may import only package ipam from Stellar. The packages
// can be read in any order; config/config.go is a good start.
package base
