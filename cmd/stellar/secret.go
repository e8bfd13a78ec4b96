package main

import (
	"io"
	"os"

	"stellar.io/stellar/api"
)

// protectSecretOutput gives standard output the mode 0600 if it is a regular file that other users may access. Call it
// before a command creates the secret that it prints, so that a refusal changes nothing.
func protectSecretOutput(stdout io.Writer) error {
	file, isFile := stdout.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	const groupAndOthers = 0o077
	if !info.Mode().IsRegular() || info.Mode()&groupAndOthers == 0 {
		return nil
	}
	if err := file.Chmod(0o600); err != nil {
		return api.Errorf(api.CodeDenied, "the output holds a secret, and its file cannot get the mode 0600: %w", err).
			WithHint("redirect the output into a new file in your home directory")
	}
	return nil
}
