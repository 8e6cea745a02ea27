//! The JAAS parser.

use proptest::prelude::*;

use crate::{
    Login, LoginError, Mechanism,
    jaas::{parse, parse_file, quote},
    scram::Algorithm,
};

#[test]
fn an_entry_has_javas_quotes_escapes_and_comments() {
    let text = r#"a.B$C REQUIRED /* ; */ bare=x-1.y number=123 // ;
        "user_a@b" = 'it"s' escaped="\\\"\n\101\q" url="http://a/*b" twice=1 twice=2 empty="";"#;
    let entry = parse(text).unwrap();
    assert_eq!(entry.module, "a.B$C");
    assert_eq!(
        entry.options_with_prefix("").collect::<Vec<_>>(),
        [
            ("bare", "x-1.y"),
            ("empty", ""),
            ("escaped", "\\\"\nAq"),
            ("number", "123"),
            ("twice", "2"),
            ("url", "http://a/*b"),
            ("user_a@b", "it\"s"),
        ]
    );
}

#[test]
fn errors_give_a_position_and_no_text() {
    for (text, expected) in [
        ("", "line 1, column 1: expected the class name"),
        ("M hunter2;", "line 1, column 3: expected required"),
        ("M required\n p=\"hunter2\"", "line 2, column 13: expected an option, or ;"),
        ("M required p=\"hunter2;\n\";", "line 1, column 14: the quote is not closed"),
        ("M required p=a hunter2;", "line 1, column 23: expected ="),
        ("M required p=;", "line 1, column 14: expected the value"),
        ("M required; hunter2 required;", "line 1, column 13: expected the end"),
        ("M required /* hunter2", "line 1, column 12: the comment has no end"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.starts_with(expected) && !error.contains("hunter2"), "{text}: {error}");
    }
}

#[test]
fn unknown_property_is_an_error_only_in_a_section_in_use() {
    let text = r#"Client { Krb5 required keyTab="${unknown}"; }; KafkaServer { Plain required; };"#;
    parse_file(text, |section| section == "KafkaServer", |_| None).unwrap();
    assert!(parse_file(text, |_| true, |_| None).is_err());
}

#[test]
fn a_file_has_sections_and_system_properties() {
    let text = "\u{feff}KafkaServer { A required p=\"${x}${/}${{y}}${\"; B optional; };
        ext.KafkaServer {};";
    let property = |name: &str| (name == "x").then(|| "1".to_owned());
    let sections = parse_file(text, |_| true, property).unwrap();
    assert_eq!(sections["KafkaServer"][0].option("p"), Some("1/${{y}}${"));
    assert_eq!((sections["KafkaServer"].len(), sections["ext.KafkaServer"].len()), (2, 0));
    for text in ["A {}; A {};", "A {}", "A { M required }", "A { M required p=\"${z}\"; };"] {
        assert!(parse_file(text, |_| true, property).is_err(), "{text}");
    }
}

#[test]
fn a_login_comes_from_an_entry_for_its_mechanism() {
    let login = |module: &str, options: &str| {
        let entry = parse(&format!("{module} required {options};")).unwrap();
        Login::from_jaas(Mechanism::ScramSha512, &entry)
    };
    let (module, algorithm) = (Mechanism::ScramSha512.login_module(), Algorithm::Sha512);
    assert_eq!(login(module, "username=a password=b"), Ok(Login::scram(algorithm, "a", "b")));
    let token = Login::delegation_token(algorithm, "a", "b");
    assert_eq!(login(module, "username=a password=b tokenauth=\"true\""), Ok(token));
    assert_eq!(login(module, "username=a"), Err(LoginError::MissingOption("password")));
    let wrong = LoginError::WrongModule(Mechanism::ScramSha512);
    assert_eq!(login("com.example.Module", "username=a password=b"), Err(wrong));
}

proptest! {
    #[test]
    fn any_quoted_text_is_read_back(key in "(?s).{0,20}", value in "(?s)(.|[\\\\\"\n0-7]){0,20}") {
        let entry = parse(&format!("M required {}={};", quote(&key), quote(&value))).unwrap();
        prop_assert_eq!(entry.option(&key), Some(value.as_str()));
    }

    #[test]
    fn an_error_points_into_the_text(
        text in r#"(M| required |[{};="'\\\n]|/\*|\*/|//|\$\{|é|.){0,20}"#,
    ) {
        for error in [parse(&text).err(), parse_file(&text, |_| true, |_| None).err()].into_iter().flatten() {
            let line = text.split('\n').nth(error.line - 1).unwrap();
            prop_assert!(error.column <= line.chars().count() + 1);
        }
    }
}
