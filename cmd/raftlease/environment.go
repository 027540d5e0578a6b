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

// annotated is the annotation of a flag that a variable can set.
const annotated = "raftlease_variable"

// variable lets these flags also be set by RAFTLEASE_ and their name.
func variable(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		v := nodeconfig.Variable(name)
		if err := flags.SetAnnotation(name, annotated, []string{v}); err != nil {
			panic("variable: " + err.Error())
		}
		flags.Lookup(name).Usage += " [" + v + "]"
	}
}

// settingFlags adds a flag and a variable for each setting. The current value of its target is the default.
func settingFlags(flags *pflag.FlagSet, settings []nodeconfig.Setting) {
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
		f.Value = normalized{f.Value, s.Normalize}
		variable(flags, s.Name)
	}
}

// fromEnvironment sets the flags of cmd that were not given from variables. An
// empty variable is none. Of a cluster and a table the one that was given is meant.
func (c *cli) fromEnvironment(cmd *cobra.Command) error {
	where := cmd.Flags().Changed("addr") || cmd.Flags().Changed("store")
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		names := f.Annotations[annotated]
		if len(names) == 0 || f.Changed || where && (f.Name == "addr" || f.Name == "store") {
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
		c.variables[f.Name] = names[0]
	})
	return errors.Join(errs...)
}

// inWordsOfFlags replaces the names of fields in a *lease.InvalidError by the names
// of the flags, variables and arguments of cmd.
func (c *cli) inWordsOfFlags(cmd *cobra.Command, err error) error {
	var invalid *lease.InvalidError
	if !errors.As(err, &invalid) {
		return err
	}
	told := &lease.InvalidError{}
	for _, f := range invalid.Faults {
		f.Field, f.Allowed = c.inWords(cmd, f.Field), fieldsAsFlags.Replace(f.Allowed)
		told.Faults = append(told.Faults, f)
	}
	return told
}

var fieldsAsFlags = strings.NewReplacer("set Secret ", "use --secret-file with a secret ", "or Insecure ", "or --insecure ")

func (c *cli) inWords(cmd *cobra.Command, field string) string {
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
	case c.variables[name] != "":
		return "variable " + c.variables[name] + part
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
