// Package base groups what every layer may use: configuration, parsers, atomic files, logs,
// retries and failpoints. Its packages may know the types of ipam and nothing else of Stellar.
package base
