package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// didYouMean returns an error suffix that suggests subcommands spelled like name, or "" if there are none.
func didYouMean(name string, among *cobra.Command) string {
	if among.SuggestionsMinimumDistance == 0 {
		among.SuggestionsMinimumDistance = 2
	}
	if like := among.SuggestionsFor(name); len(like) > 0 {
		return fmt.Sprintf("; did you mean %s?", strings.Join(like, " or "))
	}
	return ""
}

// explainFlagError adds the expected spelling, or similar flag names, to an error from parsing the flags of cmd.
func explainFlagError(cmd *cobra.Command, err error) error {
	if invalid, is := errors.AsType[*pflag.InvalidValueError](err); is {
		if spelling, is := errors.AsType[spellingError](err); is {
			return fmt.Errorf("--%s is %q, %w", invalid.GetFlag().Name, invalid.GetValue(), spelling)
		}
	}
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	flags := &cobra.Command{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		flags.AddCommand(&cobra.Command{Use: "--" + f.Name, Run: func(*cobra.Command, []string) {}})
	})
	return fmt.Errorf("%w%s", err, didYouMean("--"+unknown.GetSpecifiedName(), flags))
}

// explainArgErrors makes cmd and its subcommands print their usage line when they get the wrong number of arguments.
// Cobra's own errors do not say which arguments a command takes.
func explainArgErrors(cmd *cobra.Command) {
	if check := cmd.Args; check != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if check(cmd, args) != nil {
				return fmt.Errorf("wrong number of arguments (got %d); usage: %s", len(args), cmd.UseLine())
			}
			return nil
		}
	}
	for _, sub := range cmd.Commands() {
		explainArgErrors(sub)
	}
}
