package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/nodeconfig"
	"github.com/raftlease/raftlease/lease"
)

// variableAnnotation is the pflag annotation that holds the name of a flag's environment variable.
const variableAnnotation = "raftlease_variable"

// bindVariables lets an environment variable set each of the named flags: RAFTLEASE_LOG_LEVEL for --log-level.
func bindVariables(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		v := nodeconfig.Variable(name)
		if err := flags.SetAnnotation(name, variableAnnotation, []string{v}); err != nil {
			panic("variable: " + err.Error())
		}
		flags.Lookup(name).Usage += " [" + v + "]"
	}
}

// addSettingFlags adds a flag and a variable for each setting. The current value of its target is the default.
func addSettingFlags(flags *pflag.FlagSet, settings []nodeconfig.Setting) {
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
		}
		f := flags.Lookup(s.Name)
		f.Value = normalizedValue{f.Value, s.Normalize}
		bindVariables(flags, s.Name)
	}
}

// applyEnvironment sets the flags of cmd that are not on the command line from their variables. An empty
// variable counts as unset. If the command line has --addr or --store, the variables of both are ignored.
func (c *cli) applyEnvironment(cmd *cobra.Command) error {
	storeGiven := cmd.Flags().Changed("addr") || cmd.Flags().Changed("store")
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		names := f.Annotations[variableAnnotation]
		if len(names) == 0 || f.Changed || storeGiven && (f.Name == "addr" || f.Name == "store") {
			return
		}
		value, ok := nodeconfig.Lookup(c.env, names[0])
		if !ok {
			return
		}
		if err := f.Value.Set(value); err != nil {
			errs = append(errs, fmt.Errorf("variable %s is %q, %w", names[0], value, err))
			return
		}
		f.Changed = true
		c.flagVariables[f.Name] = names[0]
	})
	return errors.Join(errs...)
}

// translateFieldNames replaces the Go field names in a *lease.InvalidError with the corresponding flags,
// variables and arguments of cmd.
func (c *cli) translateFieldNames(cmd *cobra.Command, err error) error {
	var invalid *lease.InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	translated := &lease.InvalidError{}
	for _, f := range invalid.Faults {
		f.Field, f.Allowed = c.describeField(cmd, f.Field), fieldsAsFlags.Replace(f.Allowed)
		translated.Faults = append(translated.Faults, f)
	}
	return translated
}

var fieldsAsFlags = strings.NewReplacer("set Secret ", "use --secret-file with a secret ", "or Insecure ", "or --insecure ")

// describeField returns the flag, variable or argument through which the user set a configuration field.
func (c *cli) describeField(cmd *cobra.Command, field string) string {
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
	case c.flagVariables[name] != "":
		return "variable " + c.flagVariables[name] + part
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
