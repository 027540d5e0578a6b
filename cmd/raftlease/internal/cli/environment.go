package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/lease"
)

// EnvVariableAnnotation is the pflag annotation that holds the name of a flag's environment variable.
const EnvVariableAnnotation = "raftlease_variable"

// BindEnvVariables lets an environment variable set each of the named flags: RAFTLEASE_LOG_LEVEL for --log-level.
func BindEnvVariables(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		v := nodeconfig.Variable(name)
		if err := flags.SetAnnotation(name, EnvVariableAnnotation, []string{v}); err != nil {
			panic("variable: " + err.Error())
		}
		flags.Lookup(name).Usage += " [" + v + "]"
	}
}

// AddSettingFlags adds a flag and an environment variable for each setting. The flag's default is the current value of
// the setting's Target.
func AddSettingFlags(flags *pflag.FlagSet, settings []nodeconfig.Setting) {
	for _, s := range settings {
		switch target := s.Target.(type) {
		case *string:
			flags.StringVar(target, s.Name, *target, s.Usage)
		case *bool:
			flags.BoolVar(target, s.Name, *target, s.Usage)
		case *int:
			flags.IntVar(target, s.Name, *target, s.Usage)
		case *uint64:
			flags.Uint64Var(target, s.Name, *target, s.Usage)
		case *time.Duration:
			flags.DurationVar(target, s.Name, *target, s.Usage)
		}
		SetNormalizer(flags.Lookup(s.Name), s.Normalize)
		BindEnvVariables(flags, s.Name)
	}
}

// applyEnvironment sets each flag of cmd that is not on the command line from its environment variable. An empty
// variable counts as unset. If the command line has --addr or --store, both RAFTLEASE_ADDR and RAFTLEASE_STORE are
// ignored.
func (c *Invocation) applyEnvironment(cmd *cobra.Command) error {
	cmd.Flags().Visit(func(f *pflag.Flag) { c.givenFlags[f.Name] = true })
	storeGiven := c.givenFlags["addr"] || c.givenFlags["store"]
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		names := f.Annotations[EnvVariableAnnotation]
		if len(names) == 0 || f.Changed || (storeGiven && (f.Name == "addr" || f.Name == "store")) {
			return
		}
		value, ok := nodeconfig.Lookup(c.LookupEnv, names[0])
		if !ok {
			return
		}
		if err := f.Value.Set(value); err != nil {
			errs = append(errs, fmt.Errorf("variable %s is %q, %w", names[0], value, err))
			return
		}
		f.Changed = true
		c.envVariableByFlag[f.Name] = names[0]
	})
	return errors.Join(errs...)
}

// translateFieldNames replaces the Go field names in a *lease.InvalidError with the corresponding flags,
// variables and arguments of cmd.
func (c *Invocation) translateFieldNames(cmd *cobra.Command, err error) error {
	var invalid *lease.InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	translated := &lease.InvalidError{}
	for _, f := range invalid.Faults {
		f.Field = c.describeField(cmd, f.Field)
		translated.Faults = append(translated.Faults, f)
	}
	return translated
}

// describeField returns the flag, variable or argument through which the user set a configuration field.
func (c *Invocation) describeField(cmd *cobra.Command, field string) string {
	name, part, _ := strings.Cut(field, "[")
	name = nodeconfig.SettingOf(name)
	switch {
	case name == "addrs":
		name, part = "addr", ""
	case name == "secret" && c.SecretFile != "":
		name = "secret-file"
	case name == "secret":
		return "variable " + secretVariable
	case name == "tls":
		return "--tls-…"
	}
	if part != "" {
		part = " " + strings.TrimSuffix(part, "]")
	}
	switch flag := cmd.Flags().Lookup(name); {
	case c.envVariableByFlag[name] != "":
		return "variable " + c.envVariableByFlag[name] + part
	case flag != nil:
		return "--" + name + part
	}
	for _, arg := range strings.Fields(cmd.Use)[1:] {
		if strings.EqualFold(strings.Trim(arg, "[]"), name) {
			return strings.ToUpper(name)
		}
	}
	return field
}
