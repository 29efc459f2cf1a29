--
-- PostgreSQL database dump
--

\restrict yj0KLrZMBGQBSGg5XysfXjgPoXlM8Kpar11lMJLLsyplY4WPoN9dPk8t34SCmMi

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: bko_console; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA bko_console;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: _bko_lifetimes_v1; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_lifetimes_v1 (
    id uuid NOT NULL,
    incarnation json NOT NULL
);


--
-- Name: _bko_lock; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_lock (
    one boolean NOT NULL,
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    holder text NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone,
    CONSTRAINT _bko_lock_one_check CHECK (one)
);


--
-- Name: _bko_migrations; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_migrations (
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    "order" bigint NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    state text NOT NULL,
    statement integer NOT NULL,
    by text NOT NULL,
    at timestamp with time zone NOT NULL,
    detail json NOT NULL
);


--
-- Name: audit; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    sequence bigint NOT NULL,
    "time" timestamp with time zone NOT NULL,
    actor text NOT NULL,
    credential text NOT NULL,
    action text NOT NULL,
    object text NOT NULL,
    project text NOT NULL,
    source text NOT NULL,
    outcome text NOT NULL,
    previous text NOT NULL,
    hash text NOT NULL
);


--
-- Name: audit_head; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit_head (
    one boolean NOT NULL,
    sequence bigint NOT NULL,
    hash text NOT NULL,
    CONSTRAINT audit_head_one_check CHECK (one)
);


--
-- Name: people; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.people (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    email text NOT NULL COLLATE pg_catalog."C",
    name text DEFAULT ''::text NOT NULL,
    password_hash text,
    password_is_lent boolean DEFAULT false NOT NULL,
    issuer text,
    subject text,
    groups text[] DEFAULT '{}'::text[] NOT NULL,
    disabled boolean DEFAULT false NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    signed_in_at timestamp with time zone,
    totp_key text,
    totp_enabled_at timestamp with time zone,
    totp_last_step bigint DEFAULT 0 NOT NULL,
    recovery_codes text[] DEFAULT '{}'::text[] NOT NULL,
    CONSTRAINT people_check CHECK (((issuer IS NULL) = (subject IS NULL))),
    CONSTRAINT people_email_check CHECK ((email = lower(email)))
);


--
-- Name: team_members; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.team_members (
    team uuid NOT NULL,
    person uuid NOT NULL
);


--
-- Name: teams; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.teams (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    description text DEFAULT ''::text NOT NULL,
    groups text[] DEFAULT '{}'::text[] NOT NULL
);


--
-- Name: belonging; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.belonging AS
 SELECT team_members.person,
    team_members.team
   FROM bko_console.team_members
UNION
 SELECT p.id AS person,
    t.id AS team
   FROM (bko_console.people p
     JOIN bko_console.teams t ON ((p.groups && t.groups)));


--
-- Name: device_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.device_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    user_code text NOT NULL,
    name text NOT NULL,
    source text NOT NULL,
    decided boolean DEFAULT false NOT NULL,
    person uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: edge_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.edge_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    session uuid NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: failed_sign_ins; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.failed_sign_ins (
    hash text NOT NULL,
    count bigint NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: grants; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.grants (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    person uuid,
    team uuid,
    holder uuid GENERATED ALWAYS AS (COALESCE(person, team)) STORED,
    project text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL,
    CONSTRAINT grants_check CHECK (((person IS NULL) <> (team IS NULL))),
    CONSTRAINT grants_check1 CHECK ((((project <> ''::text) AND (role = ANY (ARRAY['reader'::text, 'user'::text, 'viewer'::text, 'developer'::text, 'admin'::text]))) OR ((project = ''::text) AND (role = ANY (ARRAY['platform-viewer'::text, 'platform-admin'::text]))) OR ((project = ''::text) AND (role = 'owner'::text) AND (team IS NULL))))
);


--
-- Name: owners; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.owners AS
 SELECT p.email
   FROM (bko_console.people p
     JOIN bko_console.grants g ON (((g.holder = p.id) AND (g.project = ''::text))))
  WHERE ((g.role = 'owner'::text) AND (NOT p.disabled));


--
-- Name: sessions; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.sessions (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    kind text NOT NULL,
    host text DEFAULT ''::text NOT NULL,
    parent uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    pending_totp_key text,
    pending_totp_expires_at timestamp with time zone,
    CONSTRAINT sessions_check CHECK ((((kind = 'edge'::text) = (host <> ''::text)) AND ((kind = 'edge'::text) = (parent IS NOT NULL)))),
    CONSTRAINT sessions_kind_check CHECK ((kind = ANY (ARRAY['browser'::text, 'command-line'::text, 'edge'::text])))
);


--
-- Name: tokens; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.tokens (
    id uuid NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    name text NOT NULL,
    ceiling json,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    used_at timestamp with time zone
);


--
-- Name: workspace; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.workspace (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    imported_at timestamp with time zone,
    requires_two_factor boolean DEFAULT false NOT NULL
);


--
-- Data for Name: _bko_lifetimes_v1; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_lifetimes_v1 (id, incarnation) FROM stdin;
d22b9d9c-b340-4f20-89cf-ab22864b4155	{"cluster":"3e515d19-bbdb-45b6-b5e5-9063bfe674e3","uid":"44ec257b-695a-4e46-b637-5dac9d5cbe45","createdAt":"2027-01-05T19:46:57Z"}
15d00980-9bfc-405c-b157-3d37f2e01c9c	{"cluster":"3e515d19-bbdb-45b6-b5e5-9063bfe674e3","uid":"44ec257b-695a-4e46-b637-5dac9d5cbe45","createdAt":"2027-01-05T19:46:57Z"}
21764e92-74fe-464c-9af8-f324c630ceac	{"cluster":"3e515d19-bbdb-45b6-b5e5-9063bfe674e3","uid":"44ec257b-695a-4e46-b637-5dac9d5cbe45","createdAt":"2027-01-05T19:46:57Z"}
\.


--
-- Data for Name: _bko_lock; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_lock (one, epoch, sequence, holder, since, until) FROM stdin;
t	1	2	console-c619298a	2027-01-05 19:46:53.017037+00	\N
\.


--
-- Data for Name: _bko_migrations; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_migrations (epoch, sequence, "order", name, checksum, state, statement, by, at, detail) FROM stdin;
1	1	1	people	aebfc1e53138ea93da28e9c7e3dccd534e20c224dff846d57c70d0893e412ab1	applied	25	console-c619298a	2027-01-05 19:46:53.057685+00	{"version":"0.3.0","object":"people","package":"","duration_ms":34,"attempt":1,"query_id":"bko-c9022680-1-1-1","note":"","decision":null,"statements":25,"end":25,"prefix":"566d79376d3ca161","end_prefix":"566d79376d3ca161","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":"","trimmed":"ead8943bd27aa0e5"}
1	2	2	two_factor	d676382da4f64da0495cec0bb62551d674de1844b78154241b3c29652acc541b	applied	3	console-c619298a	2027-01-05 19:46:53.062578+00	{"version":"0.3.0","object":"two_factor","package":"","duration_ms":3,"attempt":1,"query_id":"bko-a0a0c190-2-1-1","note":"","decision":null,"statements":3,"end":3,"prefix":"9893b903f61be60e","end_prefix":"9893b903f61be60e","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":"","trimmed":"233a131d2926f009"}
\.


--
-- Data for Name: audit; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit (id, sequence, "time", actor, credential, action, object, project, source, outcome, previous, hash) FROM stdin;
760d4e01-c647-4cc1-bf56-0f0e83d93999	1	2027-01-05 19:47:23.434625+00	admin token	admin-token	addPerson	/api/workspace/people id=4c2895ea-e470-4591-8f7f-806746d74c8f name=Ada email=ada@example.org role=owner		10.244.0.1	ok		38a9e92632bb7859f845cbbd0f686265ee818f50738ca3c5b68b6cc2fd549e5a
89907493-1b61-4238-9311-4d92e2d8e47e	2	2027-01-05 19:47:23.657678+00	ada@example.org		signIn	password		10.244.0.1	ok	38a9e92632bb7859f845cbbd0f686265ee818f50738ca3c5b68b6cc2fd549e5a	f65440b56a19104fe410ae36162b4d6ac4dab52d2bda1a622954bad7ee7565f1
6794bb0b-e20c-4f03-b978-1a7d891b79ae	3	2027-01-05 19:47:23.859641+00	ada@example.org	session	confirmDevice	node1 at 10.244.0.1		10.244.0.1	ok	f65440b56a19104fe410ae36162b4d6ac4dab52d2bda1a622954bad7ee7565f1	fa1a82d4801ebef0c4192b25dc3b92024a1eda989cd573d03807a3c6d8cbd374
0fd96d3e-b66c-4387-a62c-362ef9bdf3a3	4	2027-01-05 19:47:26.110508+00	ada@example.org	session	addTeam	/api/teams id=05957ef9-5613-474e-99a0-9a1b5a14ea73 name=operations		10.244.0.1	ok	fa1a82d4801ebef0c4192b25dc3b92024a1eda989cd573d03807a3c6d8cbd374	7d114de4e01303d9f96a730fe7ef9492a22f6b49f4e5afdc53f2d6b0aab5859e
90e130ce-ab4d-4d96-9e68-de7aa9177924	5	2027-01-05 19:47:26.508972+00	ada@example.org	session	addMember	/api/projects/hello/members id=d22b9d9c-b340-4f20-89cf-ab22864b4155 email=grace@example.org role=developer project=hello	hello	10.244.0.1	ok	7d114de4e01303d9f96a730fe7ef9492a22f6b49f4e5afdc53f2d6b0aab5859e	81d992b30ed578f60ded2f632dcb5f67101b71f500a3305f1c7857c01a95d273
5117879f-92ff-4acd-8ee7-2fba288bc202	6	2027-01-05 19:47:26.880347+00	ada@example.org	session	addMember	/api/projects/hello/members id=15d00980-9bfc-405c-b157-3d37f2e01c9c team=operations role=viewer project=hello	hello	10.244.0.1	ok	81d992b30ed578f60ded2f632dcb5f67101b71f500a3305f1c7857c01a95d273	4adb901c33e4a0d31fb569b48c28ed3d606a6679a0cf7663dc03b71de6280856
afec5522-f7ed-4196-8780-e6e96282667e	7	2027-01-05 19:47:27.183871+00	ada@example.org	session	createToken	/api/tokens id=21764e92-74fe-464c-9af8-f324c630ceac name=ci email=ada@example.org		10.244.0.1	ok	4adb901c33e4a0d31fb569b48c28ed3d606a6679a0cf7663dc03b71de6280856	b8fe94e108a4e76a40d5dd5320574de8d8ab35cb4379faa9778cc75775ceb429
dafaa901-599e-4018-a6d3-357e9a776c3b	8	2027-01-05 19:47:45.088163+00	admin token	admin-token	gitPush	/git/notes/git-receive-pack	notes	10.244.0.1	ok	b8fe94e108a4e76a40d5dd5320574de8d8ab35cb4379faa9778cc75775ceb429	61caf9aca7804f102bb1ea41be9cac3d9a1ab0d8140ad5321d0c15275b8ca209
fbe5f77f-b163-4c56-9d7e-9417105efa49	9	2027-01-05 19:48:30.825491+00	admin token	admin-token	gitPush	/git/notes/git-receive-pack	notes	10.244.0.1	ok	61caf9aca7804f102bb1ea41be9cac3d9a1ab0d8140ad5321d0c15275b8ca209	fa6d7a5e8e7cbfe368d6adc3748f1c6102032a20a21b3ebd22a460cbbffab0c4
50d813e1-7978-45fd-8431-23ecbac9444f	10	2027-01-05 19:50:31.204396+00	admin token	admin-token	addPerson	/api/workspace/people id=770a08f7-1bfe-4038-8d44-71f0467924a9 name=Lin email=lin@example.org		10.244.0.1	ok	fa6d7a5e8e7cbfe368d6adc3748f1c6102032a20a21b3ebd22a460cbbffab0c4	91f6aabc717ae7afeb0e8ca22dd531bb7d6cde3219cd5eaea74ce07976842ebf
feb2711b-6aff-460a-8ec3-fd3961d8dc39	11	2027-01-05 19:50:31.361547+00	lin@example.org		signIn	password		10.244.0.1	ok	91f6aabc717ae7afeb0e8ca22dd531bb7d6cde3219cd5eaea74ce07976842ebf	fbf13989eae78161ef78d1592684c7ba8ea086f36129bffb70dc48ed19c11882
f5901611-29da-41d2-9f57-73b056487165	12	2027-01-05 19:50:31.747271+00	lin@example.org	session	confirmDevice	node1 at 10.244.0.1		10.244.0.1	ok	fbf13989eae78161ef78d1592684c7ba8ea086f36129bffb70dc48ed19c11882	9e3d1e0b6b84d49b7e45d1a069b44d2541d60cff2e9aab81f4b2df6aae872e17
9c0f9a40-af4f-4127-af27-af1e4bb47c72	13	2027-01-05 19:50:34.487659+00	lin@example.org	session	startTwoFactorSetup	/api/me/two-factor/setup		10.244.0.1	ok	9e3d1e0b6b84d49b7e45d1a069b44d2541d60cff2e9aab81f4b2df6aae872e17	ba6575f2ff764be9b1db6280ec1acef69e9f2c4b88bd65292bc734121de11025
e31e0405-d825-4ee6-8df7-533ecd5a7ddb	14	2027-01-05 19:50:35.07618+00	lin@example.org	session	enableTwoFactor	/api/me/two-factor		10.244.0.1	ok	ba6575f2ff764be9b1db6280ec1acef69e9f2c4b88bd65292bc734121de11025	af972064f41721b3494a88f4d0ca6cdb345154c06e6cb71af18f8a9f0c9ba3af
\.


--
-- Data for Name: audit_head; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit_head (one, sequence, hash) FROM stdin;
t	14	af972064f41721b3494a88f4d0ca6cdb345154c06e6cb71af18f8a9f0c9ba3af
\.


--
-- Data for Name: device_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.device_codes (id, hash, user_code, name, source, decided, person, created_at, expires_at) FROM stdin;
\.


--
-- Data for Name: edge_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.edge_codes (id, hash, session, expires_at) FROM stdin;
\.


--
-- Data for Name: failed_sign_ins; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.failed_sign_ins (hash, count, expires_at) FROM stdin;
c40bf182026faaf4b0e136245acd440b82f05be8e06072138d6e1f60478006c9	0	2027-01-05 19:52:23.527447+00
87507bd7551132e98b73a7140f48f381c5baa7a923e8ce00b9ae0ec73136e2d8	0	2027-01-05 19:52:23.529337+00
e53e0cd76117af71222562c94a01e3233a78fa025b5b27867ea0e9a3069a0a17	1	2027-01-05 20:47:23.651163+00
f348609c5391d9f19ed57f21aaaca8c919a4af7af1c95784a060dbf23b88b723	0	2027-01-05 19:52:23.848888+00
5bb553f630487f95ce39f65479407c8547bcbad1ec6b9e4fad7fc5ad98ab4d36	1	2027-01-05 20:47:25.845347+00
e20c92a4dd64533cda344df09d3e0c99796f22a4ba8bb01b33e91e92bc4a792f	1	2027-01-05 20:47:27.092371+00
c993af176536d5b100a9f9ba1d49c1a6b59d5e9ea07e4423e86b82a460be76c2	0	2027-01-05 19:55:31.273568+00
8219cec71e73f3efb17649ed07cee279c4bec7a6a537bd53f1aebc436a1ca9ca	0	2027-01-05 19:55:31.275137+00
83f0dea6dc42f245deb2ff53581948df7f93a6f817b918548fb612ebc30b60c1	0	2027-01-05 19:55:31.278911+00
9ae54b6648370a4277b61efa2b500ecd831d5c7b4c6bd90ce0765bca74af592d	1	2027-01-05 20:50:31.352786+00
0f963d7c313dbbe3aaa157ee941c423a15c21f48338236acad4f2e0a3a1c7b36	0	2027-01-05 19:55:31.727809+00
c51a227dfbd34e11cfec1aff84c12a42b2f57cdae33107efabae264189559beb	1	2027-01-05 20:50:33.720894+00
bf28517993478f039b903d008ab9ceed6d627245002b8e462af5599485d278a6	0	2027-01-05 19:55:34.417528+00
\.


--
-- Data for Name: grants; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.grants (id, person, team, project, role) FROM stdin;
f9847655-c78b-4b28-b424-2d1b8ef398cc	4c2895ea-e470-4591-8f7f-806746d74c8f	\N		owner
d22b9d9c-b340-4f20-89cf-ab22864b4155	7819e546-8d62-4212-a389-3452a915a28a	\N	hello	developer
15d00980-9bfc-405c-b157-3d37f2e01c9c	\N	05957ef9-5613-474e-99a0-9a1b5a14ea73	hello	viewer
\.


--
-- Data for Name: people; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.people (id, email, name, password_hash, password_is_lent, issuer, subject, groups, disabled, created_at, signed_in_at, totp_key, totp_enabled_at, totp_last_step, recovery_codes) FROM stdin;
4c2895ea-e470-4591-8f7f-806746d74c8f	ada@example.org	Ada	$argon2id$v=19$m=19456,t=2,p=1$GI7i2vTF3TEmf4WSW29SAQ$niAmQSSiAT5TdzSQDBe7ZzW0gt/0/aR1J+NtnOn5bFk	f	\N	\N	{}	f	2027-01-05 19:47:23.418914+00	2027-01-05 19:47:25.845347+00	\N	\N	0	{}
7819e546-8d62-4212-a389-3452a915a28a	grace@example.org		\N	f	\N	\N	{}	f	2027-01-05 19:47:26.421352+00	\N	\N	\N	0	{}
770a08f7-1bfe-4038-8d44-71f0467924a9	lin@example.org	Lin	$argon2id$v=19$m=19456,t=2,p=1$i5T9QAx23OuR6cv6Vo+caA$Oj/529xPRMg9MDiOUMPDlI/14ggffBeWCkR3t43lBTk	f	\N	\N	{}	f	2027-01-05 19:50:31.197018+00	2027-01-05 19:50:33.720894+00	EQHLMPPBCJ2WOMCS6DQTBYWKBXB2IF3W	2027-01-05 19:50:35.060601+00	59972621	{38dadfdeaa3f311ff16d8a56748c205292cb6ac14fe34342568aefdc0f0d3031,cb21ce8a64488127747f2a8c3be3b47eb61e1356ed6af9ea410d9c49505573d0,b6aca4d8a89f22f29b287f5287a09cc0575b8f529d770cfc55f21112f9e9a43c,3c628febdc2bd6763f92067f254149e80214ba76d0733abe9013125716e1bbbe,5ec2f15e2aa415a9174fe3ba12c76cdcd342e02386d42fd7e14d011e2d55635c,df6bf153d99ce85adc21b87dd4a0c7c41c9670b6b1be7af11cf6771839347eab,1e99cc1e1b92c5001abd3eb4e8ce8f02daee4d9f3cfbfb5e3427b9d0a4159267,7d3be29f6ed90355c188971bbf8dc26ee3937aab2f7e8726725bda8a0264aee6,1676e005b832d4b65ac9ecc5e28ed5859bfc29eec0d105b80af24561cff02bca,69572882c277a77ebe9463387dc0a2b8e656cdc35aea77db2a676d20f117d716}
\.


--
-- Data for Name: sessions; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.sessions (id, hash, person, kind, host, parent, created_at, expires_at, pending_totp_key, pending_totp_expires_at) FROM stdin;
7e69b153-1fec-4627-bbbb-efde0d6930ee	fcf1e6b365a7a5d74ba261e5cf3376f9cbbd2be00744a1a0091a6a4689a24c52	4c2895ea-e470-4591-8f7f-806746d74c8f	browser		\N	2027-01-05 19:47:23.651163+00	2027-01-06 07:47:23.651163+00	\N	\N
cbcd1e63-8ff7-4b8d-a07b-7f9f2a18231b	6e88fde86f851624f2e21bda60698e460b4c70644fa94d15fea7a841fb41597e	4c2895ea-e470-4591-8f7f-806746d74c8f	command-line		\N	2027-01-05 19:47:25.845347+00	2027-02-04 19:47:25.845347+00	\N	\N
4b6f1df7-a283-46ac-964b-51254bef33d1	3eb08bf95cebd327af53998e08513c8b27e80e648ff8869ddfc28e3890d5c29b	770a08f7-1bfe-4038-8d44-71f0467924a9	command-line		\N	2027-01-05 19:50:33.720894+00	2027-02-04 19:50:33.720894+00	\N	\N
\.


--
-- Data for Name: team_members; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.team_members (team, person) FROM stdin;
05957ef9-5613-474e-99a0-9a1b5a14ea73	4c2895ea-e470-4591-8f7f-806746d74c8f
\.


--
-- Data for Name: teams; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.teams (id, name, description, groups) FROM stdin;
05957ef9-5613-474e-99a0-9a1b5a14ea73	operations		{}
\.


--
-- Data for Name: tokens; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.tokens (id, hash, person, name, ceiling, created_at, expires_at, used_at) FROM stdin;
21764e92-74fe-464c-9af8-f324c630ceac	fc0c26b011a9de0bef36e392448dfb713b59c392225db81b8ecab86c7b57a662	4c2895ea-e470-4591-8f7f-806746d74c8f	ci	{"role":"developer","project":"hello"}	2027-01-05 19:47:27.092371+00	2028-01-06 19:47:27.092371+00	\N
\.


--
-- Data for Name: workspace; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.workspace (id, created_at, imported_at, requires_two_factor) FROM stdin;
b510f9a6-2bb2-4d86-af3d-57cc7cd9698b	2027-01-05 19:46:53.023063+00	\N	f
\.


--
-- Name: _bko_lifetimes_v1 _bko_lifetimes_v1_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_lifetimes_v1
    ADD CONSTRAINT _bko_lifetimes_v1_pkey PRIMARY KEY (id);


--
-- Name: _bko_lock _bko_lock_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_lock
    ADD CONSTRAINT _bko_lock_pkey PRIMARY KEY (one);


--
-- Name: _bko_migrations _bko_migrations_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_migrations
    ADD CONSTRAINT _bko_migrations_pkey PRIMARY KEY (epoch, sequence);


--
-- Name: audit_head audit_head_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit_head
    ADD CONSTRAINT audit_head_pkey PRIMARY KEY (one);


--
-- Name: audit audit_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);


--
-- Name: audit audit_sequence_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_sequence_key UNIQUE (sequence);


--
-- Name: device_codes device_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_hash_key UNIQUE (hash);


--
-- Name: device_codes device_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_pkey PRIMARY KEY (id);


--
-- Name: device_codes device_codes_user_code_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_user_code_key UNIQUE (user_code);


--
-- Name: edge_codes edge_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_hash_key UNIQUE (hash);


--
-- Name: edge_codes edge_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_pkey PRIMARY KEY (id);


--
-- Name: failed_sign_ins failed_sign_ins_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.failed_sign_ins
    ADD CONSTRAINT failed_sign_ins_pkey PRIMARY KEY (hash);


--
-- Name: grants grants_holder_project_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_holder_project_key UNIQUE (holder, project);


--
-- Name: grants grants_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_pkey PRIMARY KEY (id);


--
-- Name: people people_email_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_email_key UNIQUE (email);


--
-- Name: people people_issuer_subject_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_issuer_subject_key UNIQUE (issuer, subject);


--
-- Name: people people_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_pkey PRIMARY KEY (id);


--
-- Name: sessions sessions_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_hash_key UNIQUE (hash);


--
-- Name: sessions sessions_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_pkey PRIMARY KEY (id);


--
-- Name: team_members team_members_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_pkey PRIMARY KEY (team, person);


--
-- Name: teams teams_name_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_name_key UNIQUE (name);


--
-- Name: teams teams_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_pkey PRIMARY KEY (id);


--
-- Name: tokens tokens_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_hash_key UNIQUE (hash);


--
-- Name: tokens tokens_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_pkey PRIMARY KEY (id);


--
-- Name: workspace workspace_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.workspace
    ADD CONSTRAINT workspace_pkey PRIMARY KEY (id);


--
-- Name: audit_actor_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_actor_sequence_idx ON bko_console.audit USING btree (actor, sequence);


--
-- Name: audit_project_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_project_sequence_idx ON bko_console.audit USING btree (project, sequence);


--
-- Name: audit_time_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_time_idx ON bko_console.audit USING btree ("time");


--
-- Name: grants_project_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX grants_project_idx ON bko_console.grants USING btree (project);


--
-- Name: sessions_parent_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_parent_idx ON bko_console.sessions USING btree (parent);


--
-- Name: sessions_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_person_idx ON bko_console.sessions USING btree (person);


--
-- Name: team_members_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX team_members_person_idx ON bko_console.team_members USING btree (person);


--
-- Name: tokens_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX tokens_person_idx ON bko_console.tokens USING btree (person);


--
-- Name: workspace_is_one; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE UNIQUE INDEX workspace_is_one ON bko_console.workspace USING btree ((true));


--
-- Name: device_codes device_codes_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_parent_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_parent_fkey FOREIGN KEY (parent) REFERENCES bko_console.sessions(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: tokens tokens_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--

\unrestrict yj0KLrZMBGQBSGg5XysfXjgPoXlM8Kpar11lMJLLsyplY4WPoN9dPk8t34SCmMi

