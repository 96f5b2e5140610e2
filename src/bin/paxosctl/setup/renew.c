/*
 * renew.c - "paxosctl renew" gives the local node a new certificate, without a restart.
 */
#include "command.h"
#include "setup.h"

static enum exit_status renew(struct setup *setup)
{
	struct node_spec node = {0};
	struct tls_files files;
	const char *address = "";

	setup->is_renewing = true;
	local_open(setup);
	if (local_enter_database(setup, sql_setting(&setup->local, "paxoskv.database")))
		address = sql_value(&setup->local, "SELECT address FROM paxoskv.nodes WHERE self");
	if (address[0] == '\0')
		setup_fail("this server is not a member of a cluster");
	if (local_configured(setup, "paxoskv.tls_ca_file")[0] == '\0')
		setup_fail("paxosctl has not set up this node's certificates\nHINT:  Overwrite its certificate and "
				   "key, and reload its configuration.");
	node.address = address_parse(address);
	node.ca_certificate =
		read_required_file(local_path(setup, local_configured(setup, "paxoskv.tls_ca_file")));
	node.ca_key = local_read_credential(setup, "ca.key");
	settings_plan_private_files(setup);
	files = certificates_plan(setup, &node);
	settings_plan_tls(setup, files);
	if (!plan_confirm(setup, "reload the configuration", false))
		return EXIT_DONE;
	plan_apply(setup);
	setup_print("This node's certificate is valid until %s.", certificate_end(files.certificate));
	return EXIT_DONE;
}

enum exit_status run_renew(struct session *session, const struct arguments *arguments)
{
	return setup_run(session, arguments, renew);
}
