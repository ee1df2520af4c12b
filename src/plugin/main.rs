use std::process::ExitCode;

fn main() -> ExitCode {
    kubectl_mariadb::internal::output::exit_on_panic();
    ExitCode::from(kubectl_mariadb::run(kubectl_mariadb::process::Process::real()).code())
}
