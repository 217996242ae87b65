package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
)

// keyCommand manages the keys for encrypted payloads.
func keyCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "key",
		Short: "Manage keys for encrypted payloads",
		Long: "Create keys for topics and grant them to devices. Only devices with a key can read its topics; the broker cannot.\n\n" +
			"The key authority's file holds all keys: keep it on one machine and back it up. Each device has its own file, which\n" +
			"`myelin pub`, `sub` and `rr` read with --keys. Devices receive later keys as retained messages on myelin/keys/NAME.",
		Example: "  myelin key new 'home/#'\n" +
			"  myelin key grant 'home/#' phone --create phone.keys\n" +
			"  myelin pub -t home/kitchen -m 21.5 --keys phone.keys",
	}
	return Parent(c,
		newKeyCommand(), deviceKeyCommand(), listKeysCommand(),
		grantKeyCommand(p), rotateKeyCommand(p), revokeKeyCommand(p), publishKeysCommand(p),
	)
}

// authorityFlag is the value of --authority: the path of the file that holds all encryption keys.
type authorityFlag string

func (f *authorityFlag) register(c *cobra.Command) {
	*f = "authority.keys"
	c.Flags().StringVar((*string)(f), "authority", string(*f), "`file` of the key authority, which holds all keys")
}

func (f authorityFlag) open() (*encryption.Authority, error) {
	a, err := encryption.OpenAuthority(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, withHint(err, "`myelin key new` creates it; --authority selects another file")
	}
	return a, err
}

func newKeyCommand() *cobra.Command {
	var file authorityFlag
	algorithm := encryption.AES128GCM
	c := &cobra.Command{
		Use: "new FILTER", Short: "Create a key for the topics that match a filter", Args: WantArgs(1, 1),
		Long: "Create a key for the topics that match a filter, creating the key authority if needed.\n" +
			"If several filters match, the most specific one applies.",
	}
	file.register(c)
	c.Flags().TextVar(&algorithm, "algorithm", algorithm, "`algorithm`: AES-128-GCM, AES-256-GCM or ChaCha20-Poly1305")
	c.RunE = func(_ *cobra.Command, args []string) error {
		a, err := encryption.OpenAuthority(string(file))
		if errors.Is(err, fs.ErrNotExist) {
			a, err = encryption.NewAuthority(string(file))
		}
		if err != nil {
			return err
		}
		return a.NewKey(args[0], algorithm)
	}
	return c
}

func deviceKeyCommand() *cobra.Command {
	var file, authority string
	var small bool
	c := &cobra.Command{
		Use: "device NAME", Short: "Create a device's key file on the device itself", Args: WantArgs(1, 1),
		Long: "Create a device's key file and print its public key for `myelin key grant`. The private key never leaves the device.",
	}
	c.Flags().StringVar(&authority, "authority-key", "", "public `key` of the key authority, from `myelin key list`")
	c.Flags().StringVar(&file, "keys", "", "`file` to create (default NAME.keys)")
	c.Flags().BoolVar(&small, "x25519", false, "create a short key, which is not quantum-resistant")
	c.RunE = func(c *cobra.Command, args []string) error {
		key, err := base64.RawURLEncoding.DecodeString(authority)
		if err != nil || authority == "" {
			return Usage("--authority-key is missing or damaged", "`myelin key list` prints it on the key authority's machine")
		}
		d, err := encryption.NewDevice(cmp.Or(file, args[0]+".keys"), args[0], key, encryption.KeyKind(small))
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), d.PublicKey())
		return err
	}
	return c
}

// changeCommand sets up c as a command that modifies encryption keys. When run, the command opens the key authority and
// passes it to the change function. It then publishes the updated keys to the devices, unless --offline is set.
func changeCommand(p Process, c *cobra.Command, change func(a *encryption.Authority, args []string) error) *cobra.Command {
	var file authorityFlag
	var offline bool
	file.register(c)
	c.Flags().BoolVar(&offline, "offline", false, "do not publish the keys; publish them later with myelin key publish")
	newClient(c, p, func(ctx context.Context, f *clientFlags) error {
		a, err := file.open()
		if err != nil {
			return err
		}
		WarnIgnored(c, offline, "with --offline", flagsInGroups(c, "Server")...)
		if err := change(a, f.args); err != nil || offline {
			return err
		}
		if err := publishKeys(ctx, f, a); err != nil {
			return withHint(fmt.Errorf("the keys were changed, but not published: %w", err),
				"run `myelin key publish`, with the same connection flags as `myelin pub`; it needs access to myelin/keys/#")
		}
		return nil
	})
	return c
}

// refuseRevoked keeps a revoked device from being granted access again: it returns an error if all of the device's keys
// have been revoked. The device's key file may have been stolen. A new grant would use the same public key, and so make
// the stolen file work again.
func refuseRevoked(a *encryption.Authority, device string) error {
	if slices.ContainsFunc(a.Devices(), func(g encryption.Grantee) bool { return g.Name == device && len(g.Topics) == 0 }) {
		return withHint(fmt.Errorf("%s was revoked, and every copy of its old file would get the key", device),
			"give the device a new file with --create or --public-key, or add --again if nobody else has the old one")
	}
	return nil
}

func grantKeyCommand(p Process) *cobra.Command {
	var public, create string
	var small, again bool
	c := &cobra.Command{
		Use: "grant FILTER DEVICE", Short: "Grant a device the key for a topic filter", Args: WantArgs(2, 2),
		Long: "Grant a device the key for a topic filter, and publish it.\n" +
			"For a new device, specify its public key, or create its file here and copy it to the device.",
		Example: "  myelin key grant 'home/#' tablet --create tablet.keys\n" +
			"  myelin key grant 'home/#' phone",
	}
	c.Flags().StringVar(&public, "public-key", "", "public `key` of a new device, from `myelin key device`")
	c.Flags().StringVar(&create, "create", "", "create this key `file` for a new device")
	c.Flags().BoolVar(&again, "again", false, "trust the old key file of a revoked device")
	c.Flags().BoolVar(&small, "x25519", false, "with --create: create a short key for browsers, which is not quantum-resistant")
	return changeCommand(p, c, func(a *encryption.Authority, args []string) error {
		WarnIgnored(c, create == "", "without --create", "x25519")
		WarnIgnored(c, create != "", "with --create", "public-key", "again")
		if create == "" {
			if err := refuseRevoked(a, args[1]); err != nil && public == "" && !again {
				return err
			}
			return a.Grant(args[1], public, args[0])
		}
		d, err := encryption.NewDevice(create, args[1], a.PublicKey(), encryption.KeyKind(small))
		if err != nil {
			return err
		}
		if err := a.Grant(args[1], d.PublicKey(), args[0]); err != nil {
			return errors.Join(err, os.Remove(create)) // so that the corrected command can create it
		}
		// The device gets its keys without ever having been online.
		messages, err := a.Messages()
		for _, m := range messages {
			if m.Device == args[1] {
				err = errors.Join(err, d.Update(m.Payload))
			}
		}
		return err
	})
}

func rotateKeyCommand(p Process) *cobra.Command {
	overlap := 24 * time.Hour
	c := &cobra.Command{
		Use: "rotate FILTER", Short: "Rotate the key for a topic filter", Args: WantArgs(1, 1),
		Long: "Rotate the key for a topic filter.\n" +
			"Devices switch to the new key after a minute and accept the old key during the overlap period.",
	}
	DurationVar(c, &overlap, "overlap", "how long messages with the old key are accepted")
	return changeCommand(p, c, func(a *encryption.Authority, args []string) error { return a.Rotate(args[0], overlap) })
}

func revokeKeyCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use: "revoke DEVICE [FILTER]", Short: "Revoke a device's keys", Args: WantArgs(1, 2),
		Long: "Revoke a device's key for a filter, or all its keys, and rotate them immediately.\n" +
			"The device can still read what it has already received. After five minutes, readers reject all messages that use the\n" +
			"old keys, including retained messages, so have the other devices republish their state.",
	}
	return changeCommand(p, c, func(a *encryption.Authority, args []string) error {
		return a.Revoke(args[0], strings.Join(args[1:], ""))
	})
}

func publishKeysCommand(p Process) *cobra.Command {
	c := &cobra.Command{Use: "publish", Short: "Republish the keys for all devices", Args: WantArgs(0, 0)}
	return changeCommand(p, c, func(a *encryption.Authority, _ []string) error {
		if offline, _ := c.Flags().GetBool("offline"); offline || len(a.Devices()) == 0 {
			fmt.Fprintln(c.ErrOrStderr(), "myelin: warning: nothing is published with --offline, or before `myelin key grant`")
		}
		return nil
	})
}

// publishKeys sends each device its encryption keys in a retained message.
func publishKeys(ctx context.Context, f *clientFlags, a *encryption.Authority) error {
	o, err := f.options()
	if err != nil {
		return err
	}
	messages, err := a.Messages()
	if err != nil || len(messages) == 0 {
		return err
	}
	c, err := f.connect(ctx, o)
	if err != nil {
		return err
	}
	for _, m := range messages {
		if _, err = c.Publish(ctx, &client.Message{Topic: m.Topic, Payload: m.Payload, QoS: 1, Retain: true}); err != nil {
			break
		}
	}
	return errors.Join(err, f.disconnect(c))
}

func listKeysCommand() *cobra.Command {
	var file authorityFlag
	c := &cobra.Command{Use: "list", Short: "List keys and devices", Args: WantArgs(0, 0)}
	file.register(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		a, err := file.open()
		if err != nil {
			return err
		}
		return listKeys(c.OutOrStdout(), a)
	}
	return c
}

func listKeys(out io.Writer, a *encryption.Authority) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintf(w, "authority key\t%s\n\n", base64.RawURLEncoding.EncodeToString(a.PublicKey()))
	fmt.Fprintln(w, "TOPICS\tKEY\tALGORITHM\tFROM\tUNTIL\tDEVICES")
	for _, k := range a.Keys() {
		until := ""
		devices := []string{}
		if !k.Until.IsZero() {
			until = k.Until.Format(time.RFC3339)
		}
		for _, d := range a.Devices() {
			if slices.Contains(d.Topics, k.Topics) {
				devices = append(devices, d.Name)
			}
		}
		from := k.From.Format(time.RFC3339)
		all := strings.Join(devices, ", ")
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", k.Topics, k.ID, k.Algorithm, from, until, all)
	}
	return w.Flush()
}
