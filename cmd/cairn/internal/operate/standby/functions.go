package standby

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

// readLibraries returns the code of a node's function libraries, by name.
func readLibraries(conn *remote.Conn) (map[string]string, error) {
	v, err := conn.Must("FUNCTION", "LIST", "WITHCODE")
	libraries := map[string]string{}
	for _, library := range v.Elems {
		libraries[library.Field("library_name").Text] = library.Field("library_code").Text
	}
	return libraries, err
}

// copyFunctions gives each shard of the target the libraries of all shards of the source. If those
// differ, as they do while a library is being deployed, the shard with the lowest slot decides.
func copyFunctions(ctx context.Context, source, target *Cluster) error {
	shards, err := survey(ctx, source, readLibraries)
	if err == nil {
		wanted := map[string]string{}
		for _, libraries := range slices.Backward(shards) {
			maps.Copy(wanted, libraries)
		}
		_, err = survey(ctx, target, func(conn *remote.Conn) (struct{}, error) { return struct{}{}, setLibraries(conn, wanted) })
	}
	if err != nil {
		return fmt.Errorf("failed to copy the functions: %w", err)
	}
	return nil
}

// setLibraries continues after an error: a function that has moved to another library can be loaded
// only once its earlier library has been replaced.
func setLibraries(conn *remote.Conn, wanted map[string]string) error {
	present, err := readLibraries(conn)
	if err != nil {
		return err
	}
	for name := range present {
		if _, ok := wanted[name]; !ok {
			_, failed := conn.Must("FUNCTION", "DELETE", name)
			err = cmp.Or(err, failed)
		}
	}
	for name, code := range wanted {
		if present[name] != code {
			_, failed := conn.Must("FUNCTION", "LOAD", "REPLACE", code)
			err = cmp.Or(err, failed)
		}
	}
	return err
}
