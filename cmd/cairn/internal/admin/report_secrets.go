package admin

// checkSecretFiles warns of password files that cannot be reloaded.
func (a *assessment) checkSecretFiles() {
	for _, n := range sortedByAddress(a.answers) {
		if why := n.fields["secret_reload_error"]; why != "" {
			a.warnTentatively("secret files of "+n.Addr, -1, "%s: failed to reload %s", n.Addr, why)
			a.suggest("Correct the file. The node uses the previous value until then, but would not start.", "")
		}
	}
}
