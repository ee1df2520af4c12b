use std::process::ExitCode;

fn main() -> ExitCode {
    kubectl_mariadb::output::crash::exit_on_panic();
    ExitCode::from(kubectl_mariadb::run(kubectl_mariadb::process::Process::real()).code())
}
