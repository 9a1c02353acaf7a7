package acl

// RotatePassword replaces the password from SetPassword with history[0]. The other entries of
// history stay valid if they are valid now, so a revoked password never returns.
func (u *Users) RotatePassword(history []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.defaultUser.Permissions()
	after := before.clone()
	_ = after.removePassword(hash([]byte(u.password))) // ACL SETUSER may have removed it
	after.addPassword(hash([]byte(history[0])))
	after.earlier = nil
	for _, password := range history[1:] {
		if h := hash([]byte(password)); before.hasPassword(h) {
			after.earlier = append(after.earlier, h)
		}
	}
	u.password = history[0]
	u.defaultUser.perms.Store(after)
}

// EarlierPasswords returns the number of replaced passwords that the default user still accepts.
func (u *Users) EarlierPasswords() int { return len(u.defaultUser.Permissions().earlier) }

// withoutEarlier returns the permissions that other nodes derive from r.String().
func (r *Permissions) withoutEarlier() *Permissions {
	if len(r.earlier) > 0 {
		r = r.clone()
		r.earlier = nil
	}
	return r
}
