package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

type clusterACLCmd struct {
	adminFlags `embed:"" set:"timeout=5s"`
	target     `embed:""`
	Change     []string `arg:"" optional:"" passthrough:"" help:"setuser NAME [RULE ...], deluser NAME ..., or share [NAME ...]. Omit it to only compare the nodes."`
}

// Help is shown by "cairn cluster acl --help".
func (clusterACLCmd) Help() string {
	return `Changes ACL users on all nodes, and reports nodes whose users differ from those of the given node. An unreachable node receives
the users when it returns, and a new node when it joins. Each node stores them in its data directory. Flags must precede the address.

The rule - adds a password from standard input, which keeps it out of the process list and the shell's history. A terminal prompts for it.

Exit codes: 0 all nodes have the same users, 1 some differ.

  cairn cluster acl 10.0.0.1:7000
  cairn cluster acl 10.0.0.1:7000 setuser billing on - '~billing:*' +@all -@admin < billing.txt
  cairn cluster acl 10.0.0.1:7000 deluser billing
  cairn cluster acl 10.0.0.1:7000 share      copy this node's users, except default, to all nodes`
}

func (c *clusterACLCmd) Run(out *output, access *accessFlags) error {
	client, addrs, err := c.connect(access, c.Addr)
	if err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	if err := c.readPasswords(out); err != nil {
		return err
	}
	ctx, stop := interruptible()
	defer stop()
	if len(c.Change) > 0 {
		if err := client.ChangeUsers(ctx, addrs[0], c.Change); err != nil {
			return err
		}
	}
	report, err := client.Users(ctx, addrs[0])
	for _, password := range c.newPasswords(cmp.Or(client.Access.User, "default")) {
		if err != nil { // the change may have revoked the previous password
			client.Access.Password = password
			report, err = client.Users(ctx, addrs[0])
		}
	}
	switch {
	case err != nil && len(c.Change) > 0: // the change may have affected our own user
		return fmt.Errorf("the users were changed, but the nodes could not be compared: %w", err)
	case err != nil:
		return err
	}
	fmt.Fprint(out.stdout, report)
	if len(report.Problems) > 0 {
		return fmt.Errorf("%d of %d nodes have different users", len(report.Problems), report.Nodes)
	}
	return nil
}

// readPasswords replaces each rule "-" with a rule that adds a password from standard input.
func (c *clusterACLCmd) readPasswords(out *output) error {
	var names []string
	var rules []*string
	for i := 2; i < len(c.Change) && strings.EqualFold(c.Change[0], "setuser"); i++ {
		if c.Change[i] == fromStdin {
			names, rules = append(names, "the password of "+c.Change[1]), append(rules, &c.Change[i])
		}
	}
	passwords, err := out.readSecrets(names)
	for i, password := range passwords {
		*rules[i] = ">" + password
	}
	return err
}

// newPasswords returns the passwords that the change gives to a user, last first. That of nopass is
// empty.
func (c *clusterACLCmd) newPasswords(user string) (passwords []string) {
	if len(c.Change) < 2 || !strings.EqualFold(c.Change[0], "setuser") || c.Change[1] != user {
		return nil
	}
	for _, rule := range slices.Backward(c.Change[2:]) {
		if password, ok := strings.CutPrefix(rule, ">"); ok {
			passwords = append(passwords, password)
		} else if strings.EqualFold(rule, "nopass") {
			passwords = append(passwords, "")
		}
	}
	return passwords
}

// check rejects a change that no node would accept.
func (c *clusterACLCmd) check() error {
	if len(c.Change) == 0 {
		return nil
	}
	verb, verbs := strings.ToLower(c.Change[0]), []string{"setuser", "deluser", "share"}
	if !slices.Contains(verbs, verb) || verb != "share" && len(c.Change) < 2 {
		// The word is not quoted, because misplaced quotes may have joined it with a password.
		return usageError("expected setuser NAME [RULE ...], deluser NAME ..., or share [NAME ...]%s", didYouMean(verb, verbs))
	}
	return nil
}
